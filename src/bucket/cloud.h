// cloud.h - the bucket port on the S3 API, and on the similar APIs of Google Cloud Storage and Azure Blob Storage.
//
//     s3://BUCKET[/PREFIX][?NAME=VALUE&...]
//
//   endpoint     http[s]://HOST[:PORT]; without it, AWS's endpoint for the region
//   region       required without an endpoint; otherwise us-east-1 by default
//   addressing   path (the default with an endpoint) or host (the default without one, unless the name has . or _)
//   profile      the section of the credentials file to use, whatever the broker's source of credentials is
//   encryption   AES256, aws:kms or aws:kms:dsse: the server-side encryption that each put asks for
//   kmsKey       the id, alias or ARN of the KMS key; with it, the encryption is aws:kms by default
//
//     gs://BUCKET[/PREFIX][?endpoint=URL]
//     azblob://CONTAINER[/PREFIX]?account=NAME[&endpoint=URL][&profile=NAME]
//
// The endpoint of an emulator of Azure ends with /ACCOUNT.
//
// A URI is stored in the metadata and shown to users, so one with a user, a password or any other parameter is refused.
#ifndef BUCKET_CLOUD_H
#define BUCKET_CLOUD_H

#include "base/str.h"
#include "bucket/bucket.h"
#include "io/net/http.h"

// What the broker's settings say. Everything is copied. For each text, NULL and "" mean the same.
struct ox_s3_options {
    struct ox_http *(*http_new)(struct ox_loop *loop); // ox_posix_http_new
    const char *const *environment;                    // NAME=VALUE, ending with NULL, as `environ`; NULL: empty
    // The source of credentials: "environment", "file", "web-identity", "container" or "instance". "auto" or none
    // selects the first of these that is configured, and never the instance service:
    //   file           credentials_file
    //   environment    AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN
    //   web-identity   AWS_WEB_IDENTITY_TOKEN_FILE, AWS_ROLE_ARN, AWS_ROLE_SESSION_NAME, AWS_ENDPOINT_URL[_STS]
    //   file           AWS_SHARED_CREDENTIALS_FILE, AWS_PROFILE
    //   container      AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or _FULL_URI, AWS_CONTAINER_AUTHORIZATION_TOKEN[_FILE]
    // The instance service is at AWS_EC2_METADATA_SERVICE_ENDPOINT if that is set, and AWS_EC2_METADATA_DISABLED=true
    // forbids it; "instance" then means "auto". The other providers use the first of these that is configured:
    //   gs       GOOGLE_APPLICATION_CREDENTIALS; with "instance", the metadata server (GCE_METADATA_HOST)
    //   azblob   the URI's profile; AZURE_STORAGE_CONNECTION_STRING, _KEY or _SAS_TOKEN; AZURE_FEDERATED_TOKEN_FILE
    const char *credentials;
    const char *credentials_file; // in the format of ~/.aws/credentials; read again every 10 s and after a refusal
    const char *trust_file;       // the trusted authorities in PEM; without it AWS_CA_BUNDLE, or else the system's
};

// Checks a URI, and appends its canonical form to `out`. Two URIs with the same meaning have the same canonical form.
// Errors: INVALID; then it appends the cause to `why` instead, without quoting any value that might be a secret.
// The environment, which may be NULL, supplies what the URI leaves out, and the result then names it:
//   region     AWS_REGION, AWS_DEFAULT_REGION
//   endpoint   AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL; else AWS_USE_FIPS_ENDPOINT and AWS_USE_DUALSTACK_ENDPOINT
enum ox_err ox_cloud_uri_resolve(const char *uri, const char *const *environment, struct ox_str *out,
                                 struct ox_str *why) OX_CHECKED;

// Opens the bucket that a URI names. It sends no request, so wrong credentials show in the first call. Wrap the result
// with ox_bucket_retry_new. Errors, with the cause appended to `why`: INVALID (the URI), BUCKET_MISCONFIGURED (no
// source of credentials is configured, or the file of authorities cannot be read).
enum ox_err ox_cloud_open(struct ox_loop *loop, const char *uri, const struct ox_s3_options *options,
                          struct ox_str *why, struct ox_bucket **ret_bucket) OX_CHECKED;

#endif

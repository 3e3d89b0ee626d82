// google.c - follows Google's AIP-4112 (service account keys), AIP-4115 (metadata server) and AIP-4117 (external accounts).
#include "bucket/google/google.h"

#include <string.h>

#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/encoding/base64.h"
#include "bucket/cloud/document.h"

#define TOKEN_URL "https://oauth2.googleapis.com/token"
#define ASSERTION_SECONDS 3600
#define SIGNATURE_BYTES_MAX 1024

const char *google_select(const struct ox_s3_options *options, struct s3_source *source)
{
    const char *path = s3_variable(options, "GOOGLE_APPLICATION_CREDENTIALS");
    const char *host = s3_variable(options, "GCE_METADATA_HOST");
    if (path) {
        source->kind = S3_SOURCE_GOOGLE_FILE;
        ox_str_adds(&source->file, path);
        bool is_content = strpbrk(path, "{\n") || strlen(path) > 1024; // errors quote a path
        return is_content ? "GOOGLE_APPLICATION_CREDENTIALS must be the path of a file, not its content" : NULL;
    }
    if (!options->credentials || strcmp(options->credentials, "instance") != 0)
        return "set GOOGLE_APPLICATION_CREDENTIALS in the broker's environment, or on GKE and Compute Engine use the "
               "setting bucketCredentialsSource=instance";
    source->kind = S3_SOURCE_GOOGLE_METADATA;
    ox_str_addf(&source->url, "http://%s/computeMetadata/v1/instance/service-accounts/default/token",
                host ? host : "metadata.google.internal");
    return NULL;
}

// Appends one of the three parts of a JSON Web Token, in base64url without padding.
static void jwt_add(struct ox_str *jwt, const void *data, size_t len)
{
    ox_str_adds(jwt, jwt->len ? "." : "");
    ox_base64_encode_url(jwt, data, len);
}

static void jwt_add_json(struct ox_str *jwt, json_t *give_value)
{
    struct ox_buf text = ox_json_encode(give_value, 0);
    jwt_add(jwt, text.data, text.len);
    ox_buf_unref(&text);
    json_decref(give_value);
}

static bool jwt_add_signature(struct ox_str *jwt, const char *pem)
{
    char password[] = ""; // without one, OpenSSL would ask the terminal for that of an encrypted key
    uint8_t signature[SIGNATURE_BYTES_MAX];
    size_t len = sizeof signature;
    BIO *input = BIO_new_mem_buf(pem, -1);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(input, NULL, NULL, password);
    EVP_MD_CTX *signer = EVP_MD_CTX_new();
    bool valid = key && EVP_PKEY_is_a(key, "RSA") && EVP_DigestSignInit(signer, NULL, EVP_sha256(), NULL, key) == 1 &&
                 EVP_DigestSign(signer, signature, &len, (const uint8_t *)jwt->data, jwt->len) == 1;
    if (valid)
        jwt_add(jwt, signature, len);
    EVP_MD_CTX_free(signer);
    EVP_PKEY_free(key);
    BIO_free(input);
    ERR_clear_error();
    return valid;
}

static const char *login_with_key(struct google_login *login, json_int_t now, struct ox_str *form)
{
    const char *email = ox_json_text(login->json, "client_email");
    if (!email)
        return "has no client_email";
    login->url = ox_json_text_or(login->json, "token_uri", TOKEN_URL);
    OX_CLEANUP(ox_str_fini)
    struct ox_str jwt = {0};
    jwt_add_json(&jwt, json_pack("{ss ss ss*}", "typ", "JWT", "alg", "RS256", "kid",
                                 ox_json_text(login->json, "private_key_id")));
    jwt_add_json(&jwt, json_pack("{sI sI ss ss ss}", "iat", now, "exp", now + ASSERTION_SECONDS, "iss", email, "aud",
                                 TOKEN_URL, "scope", GOOGLE_STORAGE_SCOPE));
    if (!jwt_add_signature(&jwt, ox_json_text_or(login->json, "private_key", "")))
        return "has no private_key with an RSA key in PEM; check that its line breaks are written as \\n";
    s3_form_add(form, "grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer");
    s3_form_add(form, "assertion", jwt.data);
    return NULL;
}

// The other kinds of credential_source would run a program, or ask a metadata service that no setting has allowed.
static const char *login_externally(struct google_login *login, struct ox_str *form)
{
    const json_t *source = json_object_get(login->json, "credential_source");
    const char *audience = ox_json_text(login->json, "audience"),
               *type = ox_json_text(login->json, "subject_token_type");
    login->url = ox_json_text_or(login->json, "token_url", "https://sts.googleapis.com/v1/token");
    login->subject_file = ox_json_text(source, "file");
    login->subject_member = ox_json_text(json_object_get(source, "format"), "subject_token_field_name");
    login->impersonation_url = ox_json_text(login->json, "service_account_impersonation_url");
    if (!audience || !type || !login->subject_file)
        return "needs audience, subject_token_type and credential_source.file; a URL or a program as the source is not "
               "supported";
    s3_form_add(form, "grant_type", "urn:ietf:params:oauth:grant-type:token-exchange");
    s3_form_add(form, "audience", audience);
    s3_form_add(form, "scope", login->impersonation_url ? "https://www.googleapis.com/auth/iam" : GOOGLE_STORAGE_SCOPE);
    s3_form_add(form, "requested_token_type", "urn:ietf:params:oauth:token-type:access_token");
    s3_form_add(form, "subject_token_type", type);
    return NULL;
}

const char *google_login_parse(const char *text, uint64_t now_ms, struct google_login *login, struct ox_str *form)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str decoded = {0};
    if (ox_base64_decode(&decoded, text, strlen(text))) // as the IAM API and Terraform return a key
        text = ox_str_get(&decoded);
    login->json = ox_json_parse(ox_buf_static(text, strlen(text)));
    if (!login->json)
        return "is not valid JSON; create a key of the type JSON, and save it unchanged";
    bool has_key = ox_json_text_is(login->json, "type", "service_account");
    if (!has_key && !ox_json_text_is(login->json, "type", "external_account"))
        return "must have the type service_account or external_account";
    const char *wrong = has_key ? login_with_key(login, (json_int_t)(now_ms / 1000), form) : login_externally(login, form);
    if (!wrong &&
        (!s3_url_is_private(login->url) || (login->impersonation_url && !s3_url_is_private(login->impersonation_url))))
        return "names a token service without https://";
    return wrong;
}

bool google_login_add_subject(const struct google_login *login, const char *text, struct ox_str *form)
{
    json_t *json = ox_json_parse(ox_buf_static(text, strlen(text)));
    const char *token = login->subject_member ? ox_json_text_or(json, login->subject_member, "") : text;
    bool found = *token != 0;
    s3_form_add(form, "subject_token", token);
    json_decref(json);
    return found;
}

void google_sign(const struct s3_signed *request, const struct s3_keys *keys, struct ox_str *out)
{
    ox_str_addf(out, "%sauthorization:Bearer %s\n", request->headers, keys->token.data);
    s3_date_add(out, "date", request->now_ms);
}

// google.c - follows Google's AIP-4112 (service account keys), AIP-4115 (metadata server) and AIP-4117 (external accounts).
#include "bucket/google/google.h"

#include <stdio.h>
#include <string.h>

#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/encoding/base64.h"
#include "bucket/s3/s3.h"

#define TOKEN_URL "https://oauth2.googleapis.com/token"
#define GOOGLE_STORAGE_SCOPE "https://www.googleapis.com/auth/devstorage.read_write"
#define IMPERSONATION_URL "service_account_impersonation_url" // a member of an external account
#define ASSERTION_SECONDS 3600
#define SIGNATURE_BYTES_MAX 1024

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

static const char *login_with_key(const json_t *json, json_int_t now, struct ox_str *form)
{
    const char *email = ox_json_text(json, "client_email");
    if (!email)
        return "has no client_email";
    OX_CLEANUP(ox_str_fini)
    struct ox_str jwt = {0};
    jwt_add_json(&jwt, json_pack("{ss ss ss*}", "typ", "JWT", "alg", "RS256", "kid", ox_json_text(json, "private_key_id")));
    jwt_add_json(&jwt, json_pack("{sI sI ss ss ss}", "iat", now, "exp", now + ASSERTION_SECONDS, "iss", email, "aud",
                                 TOKEN_URL, "scope", GOOGLE_STORAGE_SCOPE));
    if (!jwt_add_signature(&jwt, ox_json_text_or(json, "private_key", "")))
        return "has no private_key with an RSA key in PEM; check that its line breaks are written as \\n";
    cloud_form_add(form, "grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer");
    cloud_form_add(form, "assertion", jwt.data);
    return NULL;
}

// The other kinds of credential_source would run a program, or ask a metadata service that no setting has allowed.
static const char *login_externally(const json_t *json, struct ox_str *form)
{
    const json_t *source = json_object_get(json, "credential_source");
    const char *audience = ox_json_text(json, "audience"), *type = ox_json_text(json, "subject_token_type");
    bool impersonates = ox_json_text(json, IMPERSONATION_URL);
    if (!audience || !type || !ox_json_text(source, "file"))
        return "needs audience, subject_token_type and credential_source.file; a URL or a program as the source is not "
               "supported";
    cloud_form_add(form, "grant_type", "urn:ietf:params:oauth:grant-type:token-exchange");
    cloud_form_add(form, "audience", audience);
    cloud_form_add(form, "scope", impersonates ? "https://www.googleapis.com/auth/iam" : GOOGLE_STORAGE_SCOPE);
    cloud_form_add(form, "requested_token_type", "urn:ietf:params:oauth:token-type:access_token");
    cloud_form_add(form, "subject_token_type", type);
    return NULL;
}

static const char *login_url(const json_t *json)
{
    return ox_json_text_is(json, "type", "service_account")
               ? ox_json_text_or(json, "token_uri", TOKEN_URL)
               : ox_json_text_or(json, "token_url", "https://sts.googleapis.com/v1/token");
}

const char *google_login_parse(const char *text, uint64_t now_ms, json_t **json, struct ox_str *form)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str decoded = {0};
    if (ox_base64_decode(&decoded, text, strlen(text))) // as the IAM API and Terraform return a key
        text = ox_str_get(&decoded);
    *json = ox_json_parse(ox_buf_static(text, strlen(text)));
    if (!*json)
        return "is not valid JSON; create a key of the type JSON, and save it unchanged";
    bool has_key = ox_json_text_is(*json, "type", "service_account");
    if (!has_key && !ox_json_text_is(*json, "type", "external_account"))
        return "must have the type service_account or external_account";
    const char *wrong = has_key ? login_with_key(*json, (json_int_t)(now_ms / 1000), form) : login_externally(*json, form);
    const char *second_url = has_key ? NULL : ox_json_text(*json, IMPERSONATION_URL);
    if (!wrong && (!cloud_url_is_private(login_url(*json)) || (second_url && !cloud_url_is_private(second_url))))
        return "names a token service without https://";
    return wrong;
}

// An external account may have to exchange its first token for that of a service account.
static ox_step file_impersonate(struct ox_seq *s)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    r->with_token = NULL;
    ox_str_fini(&r->headers);
    ox_str_addf(&r->headers, "Content-Type: application/json\nAuthorization: Bearer %s\n", r->keys.token.data);
    ox_str_fini(&r->form);
    ox_str_adds(&r->form, "{\"scope\":[\"" GOOGLE_STORAGE_SCOPE "\"]}");
    cloud_keys_fini(&r->keys);
    return cloud_renewal_ask(r, "POST", ox_json_text(r->json, IMPERSONATION_URL), cloud_renewal_take_token);
}

static ox_step file_present_subject(struct ox_seq *s)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    const json_t *format = json_object_get(json_object_get(r->json, "credential_source"), "format");
    const char *member = ox_json_text(format, "subject_token_field_name");
    json_t *json = ox_json_parse(ox_buf_static(r->text, strlen(r->text)));
    const char *token = member ? ox_json_text_or(json, member, "") : r->text;
    bool found = *token != 0;
    cloud_form_add(&r->form, "subject_token", token);
    json_decref(json);
    if (!found)
        return cloud_renewal_fail(r, OX_E_BUCKET_MISCONFIGURED, "%s does not hold a token", r->path);
    r->with_token = ox_json_text(r->json, IMPERSONATION_URL) ? file_impersonate : NULL;
    return cloud_renewal_post_form(r, login_url(r->json), cloud_renewal_take_token);
}

static ox_step file_obtain(struct ox_seq *s)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    const char *wrong = google_login_parse(r->text, ox_wall_ms(s->loop), &r->json, &r->form);
    if (wrong)
        return cloud_renewal_fail(r, OX_E_BUCKET_MISCONFIGURED, "%s %s", r->path, wrong);
    if (ox_json_text_is(r->json, "type", "service_account"))
        return cloud_renewal_post_form(r, login_url(r->json), cloud_renewal_take_token);
    return cloud_renewal_load(r, ox_json_text(json_object_get(r->json, "credential_source"), "file"), file_present_subject);
}

static ox_step metadata_obtain(struct ox_seq *s)
{
    ox_str_adds(&cloud_renewal_of(s)->headers, "Metadata-Flavor: Google\n");
    return cloud_renewal_ask(cloud_renewal_of(s), "GET", "", cloud_renewal_take_token);
}

static const char *google_select(const struct ox_s3_options *options, struct cloud_source *source, struct cloud_keys *keys)
{
    (void)keys;
    const char *wrong = cloud_check_bearer(&source->uri, (const char *[]){".googleapis.com", NULL});
    const char *path = cloud_variable(options->environment, "GOOGLE_APPLICATION_CREDENTIALS");
    const char *host = cloud_variable(options->environment, "GCE_METADATA_HOST");
    if (path) {
        source->kind = (struct cloud_source_kind){"Google's token service", file_obtain};
        ox_str_adds(&source->file, path);
        bool is_content = strpbrk(path, "{\n") || strlen(path) > 1024; // errors quote a path
        return is_content ? "GOOGLE_APPLICATION_CREDENTIALS must be the path of a file, not its content" : wrong;
    }
    if (!options->credentials || strcmp(options->credentials, "instance") != 0)
        return "set GOOGLE_APPLICATION_CREDENTIALS in the broker's environment, or on GKE and Compute Engine use the "
               "setting bucketCredentialsSource=instance";
    source->kind = (struct cloud_source_kind){"Google's metadata server", metadata_obtain};
    ox_str_addf(&source->url, "http://%s/computeMetadata/v1/instance/service-accounts/default/token",
                host ? host : "metadata.google.internal");
    return wrong;
}

// ---- requests and answers

static const char *google_uri_set(struct cloud_uri *uri, struct ox_str values[PARAMETERS])
{
    snprintf(uri->origin, sizeof uri->origin, "https://storage.googleapis.com");
    return cloud_uri_set_endpoint(uri, values[PARAMETER_ENDPOINT].data);
}

static void google_describe(const struct cloud_uri *uri, const struct ox_bucket_call *call, struct cloud_target *t)
{
    if (!call->request.soft_delete) {
        s3_describe(uri, call, t);
        return;
    }
    ox_str_fini(&t->path);
    ox_str_addf(&t->path, "/storage/v1/b/%s", uri->bucket);
    ox_str_adds(&t->query, "fields=name,softDeletePolicy");
}

static void google_sign(const struct cloud_signed *request, const struct cloud_keys *keys, struct ox_str *url,
                        struct ox_str *headers)
{
    (void)url;
    ox_str_addf(headers, "%sauthorization:Bearer %s\n", request->headers, keys->token.data);
    cloud_date_add(headers, "date", request->now_ms);
}

// Only the JSON API shows soft delete. Its refusal, which has no name, leaves that unknown.
static enum ox_err google_read(const struct cloud_answer *a, struct ox_bucket_call *call)
{
    if (!call->request.soft_delete)
        return s3_read(a, call);
    json_t *json = ox_json_parse(a->exchange->body);
    const char *seconds = ox_json_text_or(json_object_get(json, "softDeletePolicy"), "retentionDurationSeconds", "0");
    if (ox_json_text_is(json, "name", a->uri->bucket))
        call->signs.deletion = strcmp(seconds, "0") == 0 ? OX_DELETION_PERMANENT : OX_DELETION_SOFT;
    json_decref(json);
    return OX_OK;
}

const struct cloud_provider google_provider = {
    .syntax = {"gs://", "BUCKET/PREFIX", "endpoint", "GOOGLE_APPLICATION_CREDENTIALS or the setting bucketCredentialsSource"},
    .uri_set = google_uri_set,
    .select = google_select,
    .can = {.get_suffix = true, .get_rules = true, .get_soft_delete = true},
    .describe = google_describe,
    .sign = google_sign,
    .read = google_read,
    .read_signs = s3_read_signs,
    .dialect = {.api = "object storage", .put_status = 200, .delete_status = 204, .errors = s3_errors},
    .permissions = {"storage.objects.create", "storage.objects.get", "storage.objects.delete", "storage.objects.list"},
};

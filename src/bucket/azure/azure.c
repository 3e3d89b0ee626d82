// azure.c - the variables are those of Azure's CLI and of its workload identity webhook. The signature follows
// "Authorize with Shared Key" in the reference of the Storage REST API.
#include "bucket/azure/azure.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include <openssl/hmac.h>

#include "base/encoding/base64.h"
#include "base/encoding/properties.h"
#include "base/text.h"

#define API_VERSION "2021-08-06" // its listings mark the directories of a hierarchical namespace

// The rest of the list's first word that begins with `name`, or the empty word.
static struct ox_word list_value(const char *list, const char *separators, const char *name)
{
    size_t len = strlen(name);
    for (struct ox_word word = {.at = list}; ox_word_next(&word, separators);)
        if (strncasecmp(word.at, name, len) == 0)
            return (struct ox_word){word.at + len, word.len - len};
    return (struct ox_word){"", 0};
}

// ---- credentials: each function returns NULL, or what is wrong

static const char *azure_parse_key(const char *text, struct cloud_keys *keys)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    ox_str_adds(&keys->secret, text);
    return ox_base64_decode(&bytes, text, strlen(text)) && bytes.len > 0 ? NULL : "the account's key is not in base64";
}

// The portal shows a token alone, after a '?', and as part of a URL.
static const char *azure_parse_sas(const char *text, struct cloud_keys *keys)
{
    const char *query = strchr(text, '?') ? strchr(text, '?') + 1 : text;
    struct ox_word sig = list_value(query, "&", "sig=");
    if (!sig.len || !cloud_is_header_value(query, strlen(query)) || strpbrk(query, " #") ||
        ox_percent_decode(&keys->id, sig.at, sig.len) != OX_OK)
        return "the SAS token must be a URL's query with sig=, on one line; quote it in a shell, because it contains &";
    ox_str_add(&keys->secret, sig.at, sig.len);
    ox_str_adds(&keys->token, query);
    return NULL;
}

static struct ox_word connection_value(const char *text, const char *name)
{
    return list_value(text, "; \r\n", name);
}

// Only the URI says where requests go, so a string that was meant for another server is refused.
static const char *azure_check_connection(const struct cloud_uri *uri, const char *text)
{
    struct ox_word account = connection_value(text, "AccountName="), endpoint = connection_value(text, "BlobEndpoint="),
                   suffix = connection_value(text, "EndpointSuffix=");
    if (account.len && !ox_word_is_nocase(account, uri->account))
        return "the connection string is for another account than the URI";
    endpoint.len -= endpoint.len && endpoint.at[endpoint.len - 1] == '/';
    bool differs = endpoint.len ? !ox_word_is_nocase(endpoint, uri->origin)
                                : suffix.len && !ox_word_is_nocase(suffix, "core.windows.net");
    return differs && !*uri->endpoint ? "the connection string has another endpoint; add it to the URI as endpoint=" : NULL;
}

static const char *azure_parse_connection(const char *text, struct cloud_keys *keys)
{
    struct ox_word key = connection_value(text, "AccountKey=");
    struct ox_word secret = key.len ? key : connection_value(text, "SharedAccessSignature=");
    if (!secret.len)
        return "the connection string has neither AccountKey nor SharedAccessSignature; quote it in a shell";
    OX_CLEANUP(ox_free_ptr)
    char *copy = ox_strndup(secret.at, secret.len);
    return key.len ? azure_parse_key(copy, keys) : azure_parse_sas(copy, keys);
}

// What a user can give, in the order of precedence. The names in a file are those of ~/.azure/config.
static const struct secret {
    const char *variable, *name;
    const char *(*parse)(const char *text, struct cloud_keys *keys);
} secrets[] = {
    {"AZURE_STORAGE_CONNECTION_STRING", "connection_string", azure_parse_connection},
    {"AZURE_STORAGE_KEY", "key", azure_parse_key},
    {"AZURE_STORAGE_SAS_TOKEN", "sas_token", azure_parse_sas},
};

// Takes the first secret that the environment or the file has.
static const char *azure_parse_first(const struct cloud_uri *uri, const char *const *environment, const char *file,
                                     struct cloud_keys *keys)
{
    for (const struct secret *secret = secrets; secret < secrets + OX_COUNT(secrets); secret++) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str value = {0};
        ox_str_adds(&value, cloud_text_or(cloud_variable(environment, secret->variable), ""));
        cloud_section_find(file, uri->profile, secret->name, &value);
        if (value.len == 0)
            continue;
        const char *text = ox_properties_unquote(value.data), *wrong = secret->parse(text, keys);
        return wrong ? wrong : azure_check_connection(uri, text);
    }
    return "there is no key, sas_token or connection_string";
}

static ox_step file_obtain(struct ox_seq *s)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    const char *wrong = azure_parse_first(&r->source->uri, NULL, r->text, &r->keys);
    if (!wrong)
        return OX_FINISH(s, OX_OK);
    return cloud_renewal_fail(r, OX_E_BUCKET_MISCONFIGURED, "in the section [%s] of %s, %s", r->source->profile.data,
                              r->path, wrong);
}

static ox_step identity_obtain(struct ox_seq *s)
{
    return cloud_renewal_present(cloud_renewal_of(s), cloud_renewal_take_token);
}

static const char *azure_select_identity(const struct ox_s3_options *options, struct cloud_source *source)
{
    static const char *const domains[] = {".core.windows.net", ".storage.azure.net", ".core.usgovcloudapi.net",
                                          ".core.chinacloudapi.cn", NULL};
    const char *path = cloud_variable(options->environment, "AZURE_FEDERATED_TOKEN_FILE"),
               *client = cloud_variable(options->environment, "AZURE_CLIENT_ID"),
               *tenant = cloud_variable(options->environment, "AZURE_TENANT_ID"),
               *authority = cloud_variable(options->environment, "AZURE_AUTHORITY_HOST");
    if (!path)
        return "set AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN or AZURE_STORAGE_CONNECTION_STRING in the broker's "
               "environment, or give its pod the label azure.workload.identity/use";
    if (!client || !tenant)
        return "workload identity needs both AZURE_CLIENT_ID and AZURE_TENANT_ID";
    authority = authority ? authority : "login.microsoftonline.com";
    source->kind = (struct cloud_source_kind){"Microsoft Entra ID", identity_obtain};
    ox_str_adds(&source->file, path);
    ox_str_addf(&source->url, "%s%s%s", strstr(authority, "://") ? "" : "https://", authority,
                ox_ends_with(authority, "/") ? "" : "/");
    ox_percent_encode(&source->url, tenant);
    ox_str_adds(&source->url, "/oauth2/v2.0/token");
    cloud_form_add(&source->form, "grant_type", "client_credentials");
    cloud_form_add(&source->form, "client_id", client);
    cloud_form_add(&source->form, "scope", "https://storage.azure.com/.default");
    cloud_form_add(&source->form, "client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer");
    cloud_form_add(&source->form, "client_assertion", "");
    return cloud_url_is_private(source->url.data) ? cloud_check_bearer(&source->uri, domains)
                                                  : "AZURE_AUTHORITY_HOST must use https://";
}

static const char *azure_select(const struct ox_s3_options *options, struct cloud_source *source, struct cloud_keys *keys)
{
    if (*source->uri.profile)
        return cloud_source_select_file(options, source, file_obtain);
    for (size_t i = 0; i < OX_COUNT(secrets); i++)
        if (cloud_variable(options->environment, secrets[i].variable))
            return azure_parse_first(&source->uri, options->environment, "", keys);
    return azure_select_identity(options, source);
}

// ---- requests

static const char *azure_uri_set(struct cloud_uri *uri, struct ox_str values[PARAMETERS])
{
    const char *account = ox_str_get(&values[PARAMETER_ACCOUNT]);
    if (strpbrk(uri->bucket, "._") || strstr(uri->bucket, "--"))
        return "a container's name has 3 to 63 lower-case letters, digits and single hyphens; the storage account "
               "belongs in ?account=";
    if (!cloud_text_is_made_of(account, LOWER DIGITS, 3, sizeof uri->account - 1))
        return "the URI needs ?account= with the storage account's name of 3 to 24 lower-case letters and digits";
    snprintf(uri->account, sizeof uri->account, "%s", account);
    snprintf(uri->origin, sizeof uri->origin, "https://%s.blob.core.windows.net", account);
    return cloud_uri_set_endpoint(uri, values[PARAMETER_ENDPOINT].data);
}

static void azure_describe_listing(const struct cloud_uri *uri, const struct ox_bucket_call *call, struct cloud_target *t)
{
    ox_str_adds(&t->query, "comp=list");
    if (call->request.token)
        cloud_form_add(&t->query, "marker", call->request.token);
    ox_str_addf(&t->query, "&maxresults=%u", OX_BUCKET_KEYS_MAX);
    if (*uri->prefix || *call->key)
        cloud_form_add(&t->query, "prefix", uri->prefix);
    ox_percent_encode(&t->query, call->key);
    ox_str_adds(&t->query, "&restype=container");
}

// Eleven standard headers have a line each, of which only Content-Length, Content-MD5 and Range are ever sent.
static void azure_describe(const struct cloud_signed *request, const char *ms_headers, struct ox_str *out)
{
    struct ox_word md5 = list_value(request->headers, "\n", "content-md5:");
    struct ox_word range = list_value(request->headers, "\n", "range:");
    ox_str_addf(out, "%s\n\n\n", request->method);
    if (request->body_bytes > 0)
        ox_str_addf(out, "%zu", request->body_bytes);
    ox_str_addf(out, "\n%.*s\n\n\n\n\n\n\n%.*s\n%s/%s%s", (int)md5.len, md5.at, (int)range.len, range.at, ms_headers,
                request->uri->account, request->path);
    for (struct ox_word pair = {.at = request->query}; ox_word_next(&pair, "&");) {
        size_t name_len = strcspn(pair.at, "=");
        ox_str_addf(out, "\n%.*s:", (int)name_len, pair.at);
        OX_ASSERT(ox_percent_decode(out, pair.at + name_len + 1, pair.len - name_len - 1) == OX_OK);
    }
}

static void azure_add_signature(const struct ox_str *secret, const struct ox_str *text, struct ox_str *out)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str key = {0};
    uint8_t mac[EVP_MAX_MD_SIZE];
    unsigned len = 0;
    OX_ASSERT(ox_base64_decode(&key, secret->data, secret->len));
    OX_ASSERT(HMAC(EVP_sha256(), key.data, (int)key.len, (const uint8_t *)text->data, text->len, mac, &len));
    ox_base64_encode(out, mac, len);
}

static void azure_sign(const struct cloud_signed *request, const struct cloud_keys *keys, struct ox_str *url,
                       struct ox_str *headers)
{
    ox_str_adds(headers, request->headers);
    size_t ms_start = headers->len;
    if (strcmp(request->method, "PUT") == 0)
        ox_str_adds(headers, "x-ms-blob-type:BlockBlob\n");
    cloud_date_add(headers, "x-ms-date", request->now_ms);
    ox_str_adds(headers, "x-ms-version:" API_VERSION "\n");
    if (keys->secret.len == 0) {
        ox_str_addf(headers, "authorization:Bearer %s\n", keys->token.data);
    } else if (keys->token.len > 0) {
        ox_str_addf(url, "%c%s", *request->query ? '&' : '?', keys->token.data);
    } else {
        OX_CLEANUP(ox_str_fini)
        struct ox_str text = {0};
        azure_describe(request, headers->data + ms_start, &text);
        ox_str_addf(headers, "authorization:SharedKey %s:", request->uri->account);
        azure_add_signature(&keys->secret, &text, headers);
        ox_str_adds(headers, "\n");
    }
}

// ---- answers

// Azure percent-encodes only the names that XML cannot hold. With a hierarchical namespace it also lists directories.
static void listing_visit(void *ctx, const char *path, const char *text)
{
    struct cloud_listing *l = ctx;
    path = ox_skip_prefix(path, "/EnumerationResults/");
    if (strcmp(path, "Blobs/Blob/Name") == 0) {
        ox_str_adds(&l->key, text);
        l->skipped |= strchr(text, '%') != NULL;
    } else if (strcmp(path, "Blobs/Blob/Properties/ResourceType") == 0) {
        l->skipped |= strcmp(text, "directory") == 0;
    } else if (strcmp(path, "Blobs/Blob/Properties/Content-Length") == 0) {
        l->malformed |= ox_parse_i64(text, 0, INT64_MAX, &l->bytes) != OX_OK;
    } else if (strcmp(path, "Blobs/Blob/Properties/Last-Modified") == 0) {
        l->malformed |= !cloud_date_parse(text, &l->modified_ms);
    } else if (strcmp(path, "Blobs/Blob") == 0) {
        cloud_listing_add(l);
    } else if (strcmp(path, "NextMarker") == 0) {
        ox_str_adds(&l->token, text);
        l->more |= *text != 0;
        l->last |= *text == 0;
    }
}

static enum ox_err azure_read_listing(const struct cloud_answer *a, struct ox_bucket_call *call)
{
    return cloud_answer_read_listing(a, call, listing_visit);
}

// When a SAS token expires, or 0 if the keys do not say. The time may lack its seconds, or be only a date.
static uint64_t azure_sas_end_ms(const struct cloud_keys *keys)
{
    struct ox_word end = list_value(ox_str_get(&keys->token), "&", "se=");
    OX_CLEANUP(ox_str_fini)
    struct ox_str time = {0};
    uint64_t ms = 0;
    if (ox_percent_decode(&time, end.at, end.len) != OX_OK)
        return 0;
    if (time.len == strlen("2030-01-01"))
        ox_str_adds(&time, "T00:00Z");
    if (time.len == strlen("2030-01-01T00:00Z")) {
        ox_str_truncate(&time, time.len - 1);
        ox_str_adds(&time, ":00Z");
    }
    return cloud_time_parse(ox_str_get(&time), &ms) ? ms : 0;
}

static void azure_read_signs(const struct cloud_answer *a, struct ox_bucket_signs *signs)
{
    char value[HEADER_BYTES];
    signs->token_end_ms = azure_sas_end_ms(a->keys);
    signs->versioned = cloud_answer_header(a, "x-ms-version-id", value) && *value;
    if (cloud_answer_header(a, "x-ms-delete-type-permanent", value))
        signs->deletion = strcasecmp(value, "false") == 0 ? OX_DELETION_SOFT : OX_DELETION_PERMANENT;
}

static const struct cloud_error azure_errors[] = {
    {"BlobNotFound", "", CAUSE_NO_KEY},
    {"ContainerNotFound ContainerBeingDeleted", "", CAUSE_NO_BUCKET},
    {"InvalidAuthenticationInfo", "", CAUSE_BEARER},
    {"AuthenticationFailed", "", CAUSE_ACCOUNT_KEY},
    {"AuthorizationFailure", "", CAUSE_NETWORK},
    {"BlobArchived BlobBeingRehydrated", "", CAUSE_ARCHIVED},
    {"BlobImmutableDueToPolicy BlobImmutableDueToLegalHold SnapshotsPresent LeaseIdMissing", "", CAUSE_PROTECTED},
    {"ServerBusy", "", CAUSE_THROTTLED},
    {"Md5Mismatch", "", CAUSE_TRANSIENT},
    {0},
};

const struct cloud_provider azure_provider = {
    .syntax = {"azblob://", "CONTAINER/PREFIX?account=NAME", "account, endpoint and profile",
               "the AZURE_* variables or the setting bucketCredentialsFilePath"},
    .uri_set = azure_uri_set,
    .select = azure_select,
    .describe = azure_describe_listing,
    .sign = azure_sign,
    .read = azure_read_listing,
    .read_signs = azure_read_signs,
    .dialect = {.api = "Azure Blob", .put_status = 201, .delete_status = 202, .errors = azure_errors, .appends_request_id = true},
    .permissions = {"to write blobs", "to read blobs", "to delete blobs", "to list blobs"},
};

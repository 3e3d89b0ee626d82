// azure.c - the variables are those of Azure's CLI and of its workload identity webhook. The signature follows
// "Authorize with Shared Key" in the reference of the Storage REST API.
#include "bucket/azure/azure.h"

#include <string.h>
#include <strings.h>

#include <openssl/hmac.h>

#include "base/encoding/base64.h"
#include "base/encoding/properties.h"
#include "base/text.h"
#include "bucket/cloud/document.h"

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

static const char *azure_parse_key(const char *text, struct s3_keys *keys)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    ox_str_adds(&keys->secret, text);
    return ox_base64_decode(&bytes, text, strlen(text)) && bytes.len > 0 ? NULL : "the account's key is not in base64";
}

// The portal shows a token alone, after a '?', and as part of a URL.
static const char *azure_parse_sas(const char *text, struct s3_keys *keys)
{
    const char *query = strchr(text, '?') ? strchr(text, '?') + 1 : text;
    struct ox_word sig = list_value(query, "&", "sig=");
    if (!sig.len || !s3_is_header_value(query, strlen(query)) || strpbrk(query, " #") ||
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
static const char *azure_check_connection(const struct s3_uri *uri, const char *text)
{
    struct ox_word account = connection_value(text, "AccountName="), endpoint = connection_value(text, "BlobEndpoint="),
                   suffix = connection_value(text, "EndpointSuffix=");
    if (account.len && !ox_word_is_nocase(account, uri->account))
        return "the connection string is for another account than the URI";
    OX_CLEANUP(ox_str_fini)
    struct ox_str origin = {0};
    s3_uri_origin(uri, &origin);
    endpoint.len -= endpoint.len && endpoint.at[endpoint.len - 1] == '/';
    bool differs = endpoint.len ? !ox_word_is_nocase(endpoint, origin.data)
                                : suffix.len && !ox_word_is_nocase(suffix, "core.windows.net");
    return differs && !*uri->endpoint ? "the connection string has another endpoint; add it to the URI as endpoint=" : NULL;
}

static const char *azure_parse_connection(const struct s3_uri *uri, const char *text, struct s3_keys *keys)
{
    struct ox_word key = connection_value(text, "AccountKey=");
    struct ox_word secret = key.len ? key : connection_value(text, "SharedAccessSignature=");
    if (!secret.len)
        return "the connection string has neither AccountKey nor SharedAccessSignature; quote it in a shell";
    OX_CLEANUP(ox_free_ptr)
    char *copy = ox_strndup(secret.at, secret.len);
    const char *wrong = key.len ? azure_parse_key(copy, keys) : azure_parse_sas(copy, keys);
    return wrong ? wrong : azure_check_connection(uri, text);
}

const char *azure_keys_parse(const struct s3_uri *uri, struct ox_str secrets[AZURE_SECRETS], struct s3_keys *keys)
{
    if (secrets[AZURE_CONNECTION_STRING].len)
        return azure_parse_connection(uri, ox_properties_unquote(secrets[AZURE_CONNECTION_STRING].data), keys);
    if (secrets[AZURE_KEY].len)
        return azure_parse_key(ox_properties_unquote(secrets[AZURE_KEY].data), keys);
    if (secrets[AZURE_SAS_TOKEN].len)
        return azure_parse_sas(ox_properties_unquote(secrets[AZURE_SAS_TOKEN].data), keys);
    return "there is no key, sas_token or connection_string";
}

static const char *azure_select_identity(const struct ox_s3_options *options, struct s3_source *source)
{
    const char *path = s3_variable(options, "AZURE_FEDERATED_TOKEN_FILE"),
               *client = s3_variable(options, "AZURE_CLIENT_ID"), *tenant = s3_variable(options, "AZURE_TENANT_ID"),
               *authority = s3_variable(options, "AZURE_AUTHORITY_HOST");
    if (!path)
        return "set AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN or AZURE_STORAGE_CONNECTION_STRING in the broker's "
               "environment, or give its pod the label azure.workload.identity/use";
    if (!client || !tenant)
        return "workload identity needs both AZURE_CLIENT_ID and AZURE_TENANT_ID";
    authority = authority ? authority : "login.microsoftonline.com";
    source->kind = S3_SOURCE_AZURE_IDENTITY;
    ox_str_adds(&source->file, path);
    ox_str_addf(&source->url, "%s%s%s", strstr(authority, "://") ? "" : "https://", authority,
                ox_ends_with(authority, "/") ? "" : "/");
    ox_percent_encode(&source->url, tenant);
    ox_str_adds(&source->url, "/oauth2/v2.0/token");
    s3_form_add(&source->form, "grant_type", "client_credentials");
    s3_form_add(&source->form, "client_id", client);
    s3_form_add(&source->form, "scope", "https://storage.azure.com/.default");
    s3_form_add(&source->form, "client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer");
    s3_form_add(&source->form, "client_assertion", "");
    return s3_url_is_private(source->url.data) ? NULL : "AZURE_AUTHORITY_HOST must use https://";
}

const char *azure_select(const struct ox_s3_options *options, struct s3_source *source, struct s3_keys *keys)
{
    static const char *const names[AZURE_SECRETS] = {"AZURE_STORAGE_CONNECTION_STRING", "AZURE_STORAGE_KEY",
                                                     "AZURE_STORAGE_SAS_TOKEN"};
    for (size_t i = 0; i < AZURE_SECRETS; i++) {
        if (!s3_variable(options, names[i]))
            continue;
        struct ox_str secrets[AZURE_SECRETS] = {0};
        ox_str_adds(&secrets[i], s3_variable(options, names[i]));
        source->kind = S3_SOURCE_ENVIRONMENT;
        const char *wrong = azure_keys_parse(&source->uri, secrets, keys);
        ox_str_fini(&secrets[i]);
        return wrong;
    }
    return azure_select_identity(options, source);
}

// ---- requests

// The time may lack its seconds, or be only a date.
uint64_t azure_sas_end_ms(const struct s3_keys *keys)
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
    return s3_time_parse(ox_str_get(&time), &ms) ? ms : 0;
}

// Eleven standard headers have a line each, of which only Content-Length, Content-MD5 and Range are ever sent.
static void azure_describe(const struct s3_signed *request, const char *account, size_t body_bytes,
                           const char *ms_headers, struct ox_str *out)
{
    struct ox_word md5 = list_value(request->headers, "\n", "content-md5:");
    struct ox_word range = list_value(request->headers, "\n", "range:");
    ox_str_addf(out, "%s\n\n\n", request->method);
    if (body_bytes > 0)
        ox_str_addf(out, "%zu", body_bytes);
    ox_str_addf(out, "\n%.*s\n\n\n\n\n\n\n%.*s\n%s/%s%s", (int)md5.len, md5.at, (int)range.len, range.at, ms_headers,
                account, request->path);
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

void azure_sign(const struct s3_signed *request, const char *account, size_t body_bytes, const struct s3_keys *keys,
                struct ox_str *url, struct ox_str *headers)
{
    ox_str_adds(headers, request->headers);
    size_t ms_start = headers->len;
    if (strcmp(request->method, "PUT") == 0)
        ox_str_adds(headers, "x-ms-blob-type:BlockBlob\n");
    s3_date_add(headers, "x-ms-date", request->now_ms);
    ox_str_adds(headers, "x-ms-version:" API_VERSION "\n");
    if (keys->secret.len == 0) {
        ox_str_addf(headers, "authorization:Bearer %s\n", keys->token.data);
    } else if (keys->token.len > 0) {
        ox_str_addf(url, "%c%s", *request->query ? '&' : '?', keys->token.data);
    } else {
        OX_CLEANUP(ox_str_fini)
        struct ox_str text = {0};
        azure_describe(request, account, body_bytes, headers->data + ms_start, &text);
        ox_str_addf(headers, "authorization:SharedKey %s:", account);
        azure_add_signature(&keys->secret, &text, headers);
        ox_str_adds(headers, "\n");
    }
}

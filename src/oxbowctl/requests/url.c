// url.c - which address is dialled (the broker's service URL, and HTTP proxies), and what is wrong with one that fails.
#include <curl/curl.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "oxbowctl/requests/requests.h"

#define URL_PROBE_MS 2000L

// A URL's parts. Each is empty if the URL does not have it.
struct url_parts {
    char scheme[24], host[260], port[8];
};

static void url_copy_part(CURLU *url, CURLUPart which, char *to, size_t size)
{
    char *part = NULL;
    if (curl_url_get(url, which, &part, CURLU_DEFAULT_PORT) == CURLUE_OK)
        snprintf(to, size, "%s", part);
    curl_free(part);
}

static struct url_parts url_parse(const char *text)
{
    struct url_parts parts = {0};
    CURLU *url = curl_url();
    if (text && curl_url_set(url, CURLUPART_URL, text, CURLU_GUESS_SCHEME | CURLU_NON_SUPPORT_SCHEME) == CURLUE_OK) {
        url_copy_part(url, CURLUPART_SCHEME, parts.scheme, sizeof parts.scheme);
        url_copy_part(url, CURLUPART_HOST, parts.host, sizeof parts.host);
        url_copy_part(url, CURLUPART_PORT, parts.port, sizeof parts.port);
    }
    curl_url_cleanup(url);
    return parts;
}

static bool url_is_loopback(const char *host)
{
    return strcasecmp(host, "localhost") == 0 || strncmp(host, "127.", 4) == 0 || strcmp(host, "[::1]") == 0;
}

// ---- proxies

static const char *url_variable(const char *name, const char *otherwise)
{
    const char *value = getenv(name);
    return value && *value ? value : otherwise;
}

char *ctl_no_proxy(void)
{
    const char *hosts = url_variable("no_proxy", url_variable("NO_PROXY", ""));
    return strcmp(hosts, "*") == 0 ? ox_strdup(hosts) : ox_asprintf("localhost,127.0.0.0/8,::1,%s", hosts);
}

// The variables and their order are libcurl's. The proxy's URL is not shown whole, because it may hold a password.
char *ctl_proxy_note(const char *url)
{
    const char *proxy = url_variable("all_proxy", url_variable("ALL_PROXY", NULL));
    proxy = strncasecmp(url, "https:", 6) == 0 ? url_variable("https_proxy", url_variable("HTTPS_PROXY", proxy))
                                               : url_variable("http_proxy", proxy);
    struct url_parts target = url_parse(url), via = url_parse(proxy);
    if (!proxy || url_is_loopback(target.host))
        return ox_strdup("");
    return ox_asprintf("; requests go through the proxy %s:%s unless no_proxy lists %s", via.host, via.port, target.host);
}

// ---- HTTP requests that get no answer

// Sends "HEAD /" without credentials. True if the port answers in this scheme; a TLS alert counts as an answer.
static bool url_speaks(const struct url_parts *parts, const char *scheme)
{
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("%s://%s:%s/", scheme, parts->host, parts->port);
    OX_CLEANUP(ox_free_ptr)
    char *no_proxy = ctl_no_proxy();
    char detail[CURL_ERROR_SIZE] = "";
    CURL *curl = curl_easy_init();
    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_NOBODY, 1L);
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_NOPROXY, no_proxy);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, 0L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, 0L);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, URL_PROBE_MS);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, detail);
    CURLcode code = curl_easy_perform(curl);
    curl_easy_cleanup(curl);
    return code == CURLE_OK || strstr(detail, " alert ");
}

static bool url_failed_to_converse(CURLcode code)
{
    return code == CURLE_GOT_NOTHING || code == CURLE_RECV_ERROR || code == CURLE_SEND_ERROR ||
           code == CURLE_SSL_CONNECT_ERROR || code == CURLE_WEIRD_SERVER_REPLY || code == CURLE_UNSUPPORTED_PROTOCOL;
}

// A TLS port, a port for Pulsar or Kafka clients and a broker that crashes all just close the connection, so the port
// is asked what it speaks.
static void url_explain(struct ox_str *out, const struct url_parts *at, bool sent, CURLcode code, const char *detail)
{
    const char *other = strcmp(at->scheme, "https") == 0 ? "http" : "https";
    bool silent = code == CURLE_OPERATION_TIMEDOUT;
    if (code == CURLE_PEER_FAILED_VERIFICATION)
        ox_str_addf(out, "%s; check --tls-trust-cert-path and the host name", detail);
    else if (silent && sent)
        ox_str_adds(out, "the request timed out; the broker may still be working on it (raise --request-timeout to "
                         "wait longer)");
    else if ((!silent && !url_failed_to_converse(code)) || strstr(detail, " alert "))
        ox_str_adds(out, *detail ? detail : curl_easy_strerror(code));
    else if (url_speaks(at, other))
        ox_str_addf(out, "this port %s TLS; use %s://%s:%s", other[4] ? "uses" : "does not use", other, at->host, at->port);
    else if (silent)
        ox_str_adds(out, "no connection could be set up in time; check the address and the network");
    else
        ox_str_adds(out,
                    "the connection ended without an HTTP response; either this is not the broker's HTTP port (8080 "
                    "by default), but its port for Pulsar or Kafka clients, or the broker has stopped");
}

char *ctl_http_trouble(const struct ctl *ctl, const char *redirected_to, bool sent, int code, const char *detail)
{
    const char *url = redirected_to ? redirected_to : ctl->url;
    struct url_parts at = url_parse(url);
    bool unreachable = code == CURLE_COULDNT_CONNECT || code == CURLE_COULDNT_RESOLVE_HOST;
    struct ox_str out = {0};
    if (redirected_to)
        ox_str_addf(&out, "%s redirects to %s://%s:%s: ", ctl->url, at.scheme, at.host, at.port);
    else
        ox_str_addf(&out, unreachable ? "no broker answers at %s: " : "%s: ", url);
    if (code == CURLE_COULDNT_RESOLVE_HOST)
        ox_str_addf(&out, "the host %s cannot be found", at.host);
    else if (unreachable)
        ox_str_adds(&out, redirected_to ? "no broker answers there; if it has stopped, another one takes over shortly"
                                        : "check that it is running, or set --url");
    else if (code == CURLE_UNSUPPORTED_PROTOCOL && !sent && redirected_to)
        ox_str_adds(&out, "oxbowctl follows redirects only to HTTPS, or from HTTP to HTTP");
    else if (code == CURLE_URL_MALFORMAT || (code == CURLE_UNSUPPORTED_PROTOCOL && !sent))
        ox_str_addf(&out, "--url needs http://HOST:PORT or https://HOST:PORT with the broker's HTTP port (8080 by default)%s",
                    strncmp(at.scheme, "pulsar", 6) == 0 ? "; give this URL to --service-url" : "");
    else
        url_explain(&out, &at, sent, (CURLcode)code, detail);
    OX_CLEANUP(ox_free_ptr)
    char *proxy = ctl_proxy_note(url);
    ox_str_adds(&out, proxy);
    return ox_str_take(&out);
}

// ---- the service URL

// The HTTP URL that the broker behind --url advertises for itself, which need not be the topic's owner. NULL if it does
// not say, as Pulsar does not.
static char *url_dup_advertised(const struct ctl *ctl, const char *lookup_path)
{
    OX_CLEANUP(ctl_answer_fini)
    struct ctl_answer answer = {0};
    if (!ctl_rest_send(ctl, &(struct ctl_ask){.method = "GET", .path = lookup_path, .wants_message = true}, &answer))
        return NULL;
    return ctl_answer_header(&answer, strncasecmp(ctl->url, "https:", 6) == 0 ? "X-Oxbow-Http-Url-Tls" : "X-Oxbow-Http-Url");
}

// A broker without advertisedAddress names a loopback address. It means its own machine, which may not be this one.
static char *url_from_lookup(const struct ctl *ctl, const char *lookup_path, const char *broker_url, const char *http_url)
{
    struct url_parts asked = url_parse(ctl->url), broker = url_parse(broker_url), http = url_parse(http_url);
    if (!url_is_loopback(broker.host) || !*broker.port)
        return ox_strdup(broker_url);
    bool secure = ox_client_url_is_secure(broker_url); // the certificate has the name that was asked
    char *url = ox_asprintf("pulsar%s://%s:%s", secure ? "+ssl" : "",
                            secure || strcasecmp(asked.host, "localhost") != 0 ? asked.host : broker.host, broker.port);
    if (!*http.port || strcmp(http.port, asked.port) == 0)
        return url;
    OX_CLEANUP(ox_free_ptr)
    char *advertised = url_dup_advertised(ctl, lookup_path);
    if (advertised)
        http = url_parse(advertised);
    if (strcmp(http.port, asked.port) != 0)
        ctl_warn("the broker's HTTP port %s is mapped to %s; if %s is mapped too, give --service-url", http.port,
                 asked.port, url);
    return url;
}

int ctl_service_url_find(struct ctl *ctl, const char *topic)
{
    json_auto_t *answer = NULL;
    OX_CLEANUP(ox_free_ptr)
    char *path = ctl_path_make(ctl, "/lookup/v2/topic/{domain}/{tenant}/{namespace}/{topic}");
    int status = path ? ctl_get(ctl, path, topic, &answer) : CTL_USAGE;
    // A login that was protected by HTTPS is not repeated on a plain port.
    bool secure = strncasecmp(ctl->url, "https:", 6) == 0 &&
                  (ctl->connection->credentials.method || json_object_get(answer, "brokerUrlTls"));
    const char *broker_url = ox_json_text(answer, secure ? "brokerUrlTls" : "brokerUrl");
    const char *http_url = ox_json_text(answer, secure ? "httpUrlTls" : "httpUrl");
    if (broker_url)
        ctl->found_url = url_from_lookup(ctl, path, broker_url, http_url);
    else if (answer)
        status = ctl_fail("%s names no %s for %s: give --service-url", ctl->url, secure ? "TLS port" : "broker", topic);
    ctl->service_url = ctl->found_url;
    return status;
}

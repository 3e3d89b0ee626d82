// url.c - which address is dialled: the broker's service URL, and HTTP proxies.
#include <curl/curl.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "oxbowctl/ctl.h"

// A URL's host and port. Each is empty if the URL does not have it.
struct url_parts {
    char host[260], port[8];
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

// ---- the service URL

// A broker without advertisedAddress names a loopback address. It means its own machine, which may not be this one.
static char *url_from_lookup(const struct ctl *ctl, const char *broker_url, const char *http_url)
{
    struct url_parts asked = url_parse(ctl->url), broker = url_parse(broker_url), http = url_parse(http_url);
    if (!url_is_loopback(broker.host) || !*broker.port)
        return ox_strdup(broker_url);
    bool secure = ox_client_url_is_secure(broker_url); // the certificate has the name that was asked
    char *url = ox_asprintf("pulsar%s://%s:%s", secure ? "+ssl" : "",
                            secure || strcasecmp(asked.host, "localhost") != 0 ? asked.host : broker.host, broker.port);
    if (*http.port && strcmp(http.port, asked.port) != 0)
        ctl_warn("the broker's HTTP port %s is mapped to %s; if %s is mapped too, give --service-url", http.port,
                 asked.port, url);
    return url;
}

int ctl_service_url_find(struct ctl *ctl, const char *topic)
{
    json_t *answer = NULL;
    OX_CLEANUP(ox_free_ptr)
    char *path = ctl_path_make(ctl, "/lookup/v2/topic/{domain}/{tenant}/{namespace}/{topic}");
    int status = path ? ctl_get(ctl, path, topic, &answer) : CTL_USAGE;
    // A login that was protected by HTTPS is not repeated on a plain port.
    bool secure = strncasecmp(ctl->url, "https:", 6) == 0 &&
                  (ctl->connection->credentials.method || json_object_get(answer, "brokerUrlTls"));
    const char *broker_url = json_string_value(json_object_get(answer, secure ? "brokerUrlTls" : "brokerUrl"));
    const char *http_url = json_string_value(json_object_get(answer, secure ? "httpUrlTls" : "httpUrl"));
    if (broker_url)
        ctl->found_url = url_from_lookup(ctl, broker_url, http_url);
    else if (answer)
        status = ctl_fail("%s names no %s for %s: give --service-url", ctl->url, secure ? "TLS port" : "broker", topic);
    ctl->service_url = ctl->found_url;
    json_decref(answer);
    return status;
}

// listener.c - parses the settings of the listeners, in the syntax of Kafka's server.properties.
#include "kafka/server/listener.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "broker/model/listeners.h"

#define SEPARATORS ", \t"
#define IPV6_CHARACTERS "0123456789abcdefABCDEF:."

// One element of a list.
struct item {
    const char *text;
    int len;
};

static bool item_next(const char **list, struct item *ret)
{
    *list += strspn(*list, SEPARATORS);
    *ret = (struct item){*list, (int)strcspn(*list, SEPARATORS)};
    *list += ret->len;
    return ret->len > 0;
}

// Copies the name at the start of a text in upper case. Returns what follows it, or NULL if there is no name.
static const char *name_parse(const char *text, struct ox_kafka_endpoint *ret)
{
    size_t len = strspn(text, OX_HOST_NAME_CHARACTERS);
    if (len == 0 || len >= sizeof ret->name)
        return NULL;
    for (size_t i = 0; i < len; i++)
        ret->name[i] = (char)toupper((unsigned char)text[i]);
    ret->name[len] = 0;
    return text + len;
}

static bool endpoint_parse(struct item item, struct ox_kafka_endpoint *ret)
{
    const char *host = name_parse(item.text, ret);
    if (!host || strncmp(host, "://", 3) != 0)
        return false;
    bool bracket = host[3] == '[';
    host += 3 + bracket;
    size_t len = strspn(host, bracket ? IPV6_CHARACTERS : OX_HOST_NAME_CHARACTERS);
    if (len >= sizeof ret->host || strncmp(host + len, bracket ? "]:" : ":", bracket ? 2 : 1) != 0)
        return false;
    memcpy(ret->host, host, len);
    ret->host[len] = 0;
    const char *digits = host + len + bracket + 1, *at = digits;
    int port = 0;
    while (isdigit((unsigned char)*at) && port <= UINT16_MAX)
        port = port * 10 + *at++ - '0';
    ret->port = (uint16_t)port;
    return at > digits && at == item.text + item.len && port <= UINT16_MAX;
}

bool ox_kafka_endpoint_find(const char *list, const char *name, struct ox_kafka_endpoint *ret)
{
    for (struct item item; item_next(&list, &item) && endpoint_parse(item, ret);)
        if (strcmp(ret->name, name) == 0)
            return true;
    return false;
}

void ox_kafka_endpoint_append(struct ox_str *list, const struct ox_kafka_endpoint *endpoint)
{
    ox_str_addf(list, strchr(endpoint->host, ':') ? "%s%s://[%s]:%u" : "%s%s://%s:%u", list->len ? "," : "",
                endpoint->name, endpoint->host, endpoint->port);
}

const char *ox_kafka_protocol_name(bool secure, bool sasl)
{
    static const char *const names[2][2] = {{"PLAINTEXT", "SASL_PLAINTEXT"}, {"SSL", "SASL_SSL"}};
    return names[secure][sasl];
}

const char *ox_kafka_listener_default_name(bool secure)
{
    return ox_kafka_protocol_name(secure, false);
}

// ---- the settings

static bool protocol_parse(const char *text, size_t len, struct ox_kafka_listener *l)
{
    for (unsigned i = 0; i < 4; i++) {
        const char *name = ox_kafka_protocol_name(i & 1, i & 2);
        if (strlen(name) == len && strncasecmp(name, text, len) == 0) {
            l->secure = i & 1;
            l->sasl = i & 2 ? OX_KAFKA_SASL_REQUIRED : OX_KAFKA_SASL_REFUSED;
            return true;
        }
    }
    return false;
}

static struct ox_kafka_listener *listeners_find(struct ox_kafka_listeners *all, const char *name)
{
    for (size_t i = 0; i < all->count; i++)
        if (strcasecmp(all->items[i].bound.name, name) == 0)
            return &all->items[i];
    return NULL;
}

static bool item_refuse(struct ox_str *why, const char *setting, struct item item, const char *fault)
{
    ox_str_addf(why, "%s: \"%.*s\" %s", setting, item.len, item.text, fault);
    return false;
}

// Two hosts can share a port, which binding them decides.
static const char *listeners_add(struct ox_kafka_listeners *all, struct item item)
{
    struct ox_kafka_endpoint bound;
    if (!endpoint_parse(item, &bound))
        return "is not NAME://HOST:PORT";
    if (listeners_find(all, bound.name))
        return "repeats the name of another listener";
    for (const struct ox_kafka_listener *l = all->items; l < all->items + all->count; l++)
        if (bound.port && bound.port == l->bound.port && strcmp(bound.host, l->bound.host) == 0)
            return "repeats the port of another listener";
    if (all->count == OX_KAFKA_LISTENERS_MAX)
        return "is one too many: a broker has at most 16 listeners";
    all->items[all->count++].bound = bound;
    return NULL;
}

static const char *listeners_advertise(struct ox_kafka_listeners *all, struct item item)
{
    struct ox_kafka_endpoint advertised;
    if (!endpoint_parse(item, &advertised))
        return "is not NAME://HOST:PORT";
    struct ox_kafka_listener *l = listeners_find(all, advertised.name);
    if (!l)
        return "has a name that is not in kafkaListeners";
    if (*l->advertised.name)
        return "repeats the name of another listener";
    if (strcmp(advertised.host, "0.0.0.0") == 0 || strcmp(advertised.host, "::") == 0)
        return "is not an address that clients can connect to; name this broker's host, or leave the host empty";
    l->advertised = advertised;
    return NULL;
}

// As in Kafka, the map may name listeners that this broker does not have.
static const char *listeners_map(struct ox_kafka_listeners *all, struct item item)
{
    struct ox_kafka_listener unused = {0};
    const char *colon = name_parse(item.text, &unused.bound);
    if (!colon || *colon != ':')
        return "is not NAME:PROTOCOL";
    struct ox_kafka_listener *l = listeners_find(all, unused.bound.name);
    if (l && l->sasl != OX_KAFKA_SASL_OPTIONAL)
        return "repeats the name of another entry";
    if (!protocol_parse(colon + 1, (size_t)(item.text + item.len - colon - 1), l ? l : &unused))
        return "has a protocol other than PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL";
    return NULL;
}

static bool listeners_read(struct ox_kafka_listeners *all, const char *setting, const char *list,
                           const char *(*take)(struct ox_kafka_listeners *all, struct item item), struct ox_str *why)
{
    for (struct item item; item_next(&list, &item);) {
        const char *fault = take(all, item);
        if (fault)
            return item_refuse(why, setting, item, fault);
    }
    return true;
}

static bool listeners_complete(struct ox_kafka_listeners *all, struct ox_str *why)
{
    for (struct ox_kafka_listener *l = all->items; l < all->items + all->count; l++) {
        const char *name = l->bound.name;
        if (l->sasl == OX_KAFKA_SASL_OPTIONAL && !protocol_parse(name, strlen(name), l)) {
            ox_str_addf(why, "kafkaListenerSecurityProtocolMap: the listener %s has no protocol; add %s:PROTOCOL", name, name);
            return false;
        }
    }
    if (!all->count)
        ox_str_adds(why, "kafkaListeners: the list has no listener");
    return all->count > 0;
}

static bool listeners_choose(struct ox_kafka_listeners *all, const struct ox_kafka_listener_settings *s, struct ox_str *why)
{
    const struct ox_kafka_listener *l = listeners_find(all, *s->inter_broker ? s->inter_broker : "PLAINTEXT");
    if (!l && !*s->inter_broker && (all->count == 1 || !s->clustered))
        l = all->items;
    if (l)
        all->inter_broker = (size_t)(l - all->items);
    else if (*s->inter_broker)
        ox_str_addf(why, "kafkaInterBrokerListenerName: \"%s\" is not in kafkaListeners", s->inter_broker);
    else
        ox_str_adds(why,
                    "kafkaInterBrokerListenerName: name the one of kafkaListeners that brokers use to call each other");
    return l != NULL;
}

bool ox_kafka_listeners_parse(const struct ox_kafka_listener_settings *settings, struct ox_kafka_listeners *ret,
                              struct ox_str *why)
{
    *ret = (struct ox_kafka_listeners){.named = true};
    return listeners_read(ret, "kafkaListeners", settings->listeners, listeners_add, why) &&
           listeners_read(ret, "kafkaAdvertisedListeners", settings->advertised, listeners_advertise, why) &&
           listeners_read(ret, "kafkaListenerSecurityProtocolMap", settings->protocols, listeners_map, why) &&
           listeners_complete(ret, why) && listeners_choose(ret, settings, why);
}

static const char *listeners_allow_plain(struct ox_kafka_listeners *all, struct item item)
{
    OX_CLEANUP(ox_free_ptr)
    char *name = ox_strndup(item.text, (size_t)item.len);
    struct ox_kafka_listener *l = listeners_find(all, name);
    if (!l)
        return all->named ? "is not in kafkaListeners"
                          : "is no open port; write SSL for kafkaServicePortTls, or PLAINTEXT for kafkaServicePort";
    l->plain_logins = true;
    return l->sasl == OX_KAFKA_SASL_REFUSED ? "does not use SASL; give it the protocol SASL_SSL" : NULL;
}

bool ox_kafka_listeners_allow_plain(struct ox_kafka_listeners *all, const char *names, struct ox_str *why)
{
    return listeners_read(all, "kafkaPlainLoginListeners", names, listeners_allow_plain, why);
}

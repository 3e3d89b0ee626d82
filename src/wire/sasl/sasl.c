// sasl.c - mechanism names, the GS2 header, PLAIN and OAUTHBEARER.
#include "wire/sasl/sasl.h"

#include <string.h>
#include <strings.h>

#include "base/mem.h"

#define SEPARATOR "\001"
#define BEARER SEPARATOR "auth=Bearer "

const char *ox_sasl_name(enum ox_sasl_mechanism mechanism)
{
    static const char *const names[] = {"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "GSSAPI"};
    OX_ASSERT(mechanism < OX_SASL_MECHANISMS);
    return names[mechanism];
}

enum ox_sasl_mechanism ox_sasl_find(const char *name)
{
    enum ox_sasl_mechanism mechanism = 0;
    while (mechanism < OX_SASL_MECHANISMS && strcasecmp(name, ox_sasl_name(mechanism)) != 0)
        mechanism++;
    return mechanism;
}

bool ox_sasl_is_scram(int mechanism)
{
    return mechanism == OX_SASL_SCRAM_256 || mechanism == OX_SASL_SCRAM_512;
}

char *ox_sasl_text_dup(struct ox_buf message)
{
    const char *text = (const char *)message.data;
    bool valid = message.len && !memchr(text, 0, message.len) && ox_utf8_valid(text, message.len);
    return valid ? ox_strndup(text, message.len) : ox_strdup("");
}

const char *ox_sasl_name_parse(const char *text, struct ox_str *name)
{
    for (; *text != ','; text += *text == '=' ? 3 : 1) {
        if (strncmp(text, "=2C", 3) == 0)
            ox_str_adds(name, ",");
        else if (*text && (*text != '=' || strncmp(text, "=3D", 3) == 0))
            ox_str_add(name, text, 1);
        else
            return NULL;
    }
    return text + 1;
}

const char *ox_sasl_header_parse(const char *text, struct ox_str *acts_as)
{
    if (*text != 'n' && *text != 'y')
        return NULL;
    if (strncmp(text + 1, ",,", 2) == 0)
        return text + 3;
    return strncmp(text + 1, ",a=", 3) == 0 ? ox_sasl_name_parse(text + 4, acts_as) : NULL;
}

void ox_sasl_plain_write(struct ox_str *out, const char *user, const char *password)
{
    ox_str_add(out, "", 1);
    ox_str_add(out, user, strlen(user) + 1);
    ox_str_adds(out, password);
}

bool ox_sasl_plain_parse(struct ox_buf message, struct ox_str *user, struct ox_str *password)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str acts_as = {0};
    struct ox_str *fields[] = {&acts_as, user, password};
    size_t field = 0;
    for (size_t i = 0; i < message.len; i++) {
        if (message.data[i])
            ox_str_add(fields[field], &message.data[i], 1);
        else if (++field == OX_COUNT(fields))
            return false;
    }
    return user->len && password->len && (!acts_as.len || strcmp(acts_as.data, user->data) == 0);
}

bool ox_sasl_bearer_parse(struct ox_buf message, struct ox_str *acts_as, struct ox_str *token)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_sasl_text_dup(message);
    const char *pairs = ox_sasl_header_parse(text, acts_as);
    const char *end = pairs && *pairs == *SEPARATOR ? strstr(pairs, SEPARATOR SEPARATOR) : NULL;
    const char *value = end && !end[2] ? strcasestr(pairs, BEARER) : NULL;
    if (!value)
        return false;
    value += strlen(BEARER);
    value += strspn(value, " ");
    ox_str_add(token, value, strcspn(value, SEPARATOR));
    return token->len > 0;
}

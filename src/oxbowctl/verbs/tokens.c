// tokens.c - `oxbowctl tokens`, with the options and file formats of `pulsar tokens`, and the output of `auth explain`.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "auth/credentials/token.h"
#include "base/encoding/base64.h"
#include "base/mem.h"
#include "io/posix/secret.h"
#include "oxbowctl/verbs/verbs.h"

void ctl_show_decision(const json_t *decision)
{
    const char *rule = ox_json_text(decision, "rule");
    ctl_print_line("%s: %s", ox_json_true(decision, "allowed") ? "allowed" : "denied",
                   rule ? rule : "the broker named no rule");
}

// ---- Keys

// An existing file is never replaced, because every token that its key has signed would stop working.
static int key_write(const char *path, const struct ox_str *key, mode_t mode)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    if (fd < 0)
        return ctl_fail("cannot create %s: %s", path, strerror(errno));
    errno = ENOSPC; // a short write sets none
    int failure = write(fd, key->data, key->len) == (ssize_t)key->len && fsync(fd) == 0 ? 0 : errno;
    close(fd);
    if (!failure)
        return CTL_DONE;
    unlink(path);
    return ctl_fail("cannot write %s: %s", path, strerror(failure));
}

int ctl_tokens_create_secret(struct ctl *ctl)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str secret = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str encoded = {0};
    const char *why = ox_token_secret_generate(ctl_text(ctl, "--signature-algorithm"), &secret);
    if (why)
        return ctl_fail("%s", why);
    ox_base64_encode(&encoded, secret.data, secret.len);
    bool as_text = ctl_flag(ctl, "--base64");
    if (ctl_text(ctl, "--output"))
        return key_write(ctl_text(ctl, "--output"), as_text ? &encoded : &secret, 0600);
    if (as_text)
        ctl_print_line("%s", encoded.data);
    else if (isatty(STDOUT_FILENO))
        return ctl_misuse(ctl, "the key is binary: give --output or --base64");
    else
        fwrite(secret.data, 1, secret.len, stdout);
    return CTL_DONE;
}

int ctl_tokens_create_pair(struct ctl *ctl)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str private_key = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str public_key = {0};
    const char *private_path = ctl_text(ctl, "--output-private-key");
    const char *why = ox_token_pair_generate(ctl_text(ctl, "--signature-algorithm"), &private_key, &public_key);
    int status = why ? ctl_fail("%s", why) : key_write(private_path, &private_key, 0600);
    if (status != CTL_DONE)
        return status;
    status = key_write(ctl_text(ctl, "--output-public-key"), &public_key, 0644);
    if (status != CTL_DONE)
        unlink(private_path);
    return status;
}

// Reads --secret-key if that is given, and otherwise a key of `kind` from `option`.
static int key_read(const struct ctl *ctl, const char *option, enum ox_token_key_kind kind, struct ox_token_key *ret)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str error = {0};
    if (ctl_text(ctl, "--secret-key")) {
        option = "--secret-key";
        kind = OX_TOKEN_SECRET;
    }
    if (!ox_posix_secret_read(ctl_text(ctl, option), &bytes, &error))
        return ctl_fail("%s: %s", option, error.data);
    const char *why = ox_token_key_init(ret, kind, ox_str_get(&bytes), bytes.len);
    if (why)
        return ctl_fail("%s: %s", option, why);
    if (ox_token_key_warning(ret))
        ctl_warn("%s: %s", option, ox_token_key_warning(ret));
    return CTL_DONE;
}

// ---- Tokens

int ctl_tokens_create(struct ctl *ctl)
{
    OX_CLEANUP(ox_token_key_fini)
    struct ox_token_key key = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str token = {0};
    json_auto_t *claims = json_pack("{s:O, s:O*}", "sub", ctl_value(ctl, "--subject"), "aud", ctl_value(ctl, "--audience"));
    if (!*ctl_text(ctl, "--subject"))
        return ctl_misuse(ctl, "--subject is empty");
    if (key_read(ctl, "--private-key", OX_TOKEN_PRIVATE, &key) != CTL_DONE)
        return CTL_FAILED;
    if (ctl_value(ctl, "--expiry-time"))
        json_object_set_new(claims, "exp", json_integer(time(NULL) + ctl_integer(ctl, "--expiry-time")));
    const char *why = ox_token_sign(&key, ctl_text(ctl, "--signature-algorithm"), claims, &token);
    if (why)
        return ctl_fail("%s", why);
    ctl_print_line("%s", token.data);
    return CTL_DONE;
}

static int token_read(const struct ctl *ctl, struct ox_str *token)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str error = {0};
    const char *given = ctl_text(ctl, "TOKEN");
    const char *file = ctl_flag(ctl, "--stdin") ? "/dev/stdin" : ctl_text(ctl, "--token-file");
    if (!given == !file)
        return ctl_misuse(ctl, "give one of TOKEN, --token-file and --stdin");
    if (given)
        ox_str_adds(token, given);
    else if (!ox_posix_secret_read(file, token, &error))
        return ctl_fail("%s", error.data);
    ox_str_truncate(token, strcspn(ox_str_get(token), " \r\n"));
    return CTL_DONE;
}

static int token_show(const struct ctl *ctl, const char *token)
{
    json_auto_t *header = ox_token_peek(token, OX_TOKEN_HEADER);
    json_auto_t *claims = ox_token_peek(token, OX_TOKEN_CLAIMS);
    json_auto_t *both = json_pack("{s:O, s:O}", "header", header, "claims", claims);
    if (!both)
        return ctl_fail("the token is not a JWT");
    ctl_print_json(ctl->json ? both : header);
    if (!ctl->json) {
        ctl_print_line("---");
        ctl_print_json(claims);
    }
    return CTL_DONE;
}

int ctl_tokens_show(struct ctl *ctl)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str token = {0};
    int status = token_read(ctl, &token);
    return status == CTL_DONE ? token_show(ctl, ox_str_get(&token)) : status;
}

int ctl_tokens_validate(struct ctl *ctl)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str token = {0};
    OX_CLEANUP(ox_token_rules_fini)
    struct ox_token_rules rules = {0};
    int status = token_read(ctl, &token);
    if (status == CTL_DONE)
        status = key_read(ctl, "--public-key", OX_TOKEN_PUBLIC, &rules.key);
    if (status != CTL_DONE)
        return status;
    char *role = NULL;
    uint64_t expires_ms = 0;
    const char *why = ox_token_verify(&rules, token.data, token.len, (uint64_t)time(NULL) * 1000, &role, &expires_ms);
    ox_free(role);
    return why ? ctl_fail("%s", why) : token_show(ctl, token.data);
}

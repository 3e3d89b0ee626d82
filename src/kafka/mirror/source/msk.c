// msk.c - a token is a presigned URL for the action kafka-cluster:Connect, in base64url. The URL is never requested.
#include "kafka/mirror/source/msk.h"

#include <stdio.h>
#include <string.h>

#include "base/encoding/base64.h"
#include "base/version.h"
#include "bucket/s3/s3.h"

#define LIFETIME_S 900U

struct signing {
    struct ox_seq seq;
    struct ox_fetch *fetch;
    struct cloud_uri uri; // only its provider, region and profile are set
    struct cloud_credentials credentials;
    struct ox_str why;
    bool is_set_up, canceled;
};

static struct signing *signing_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct signing, seq);
}

static void token_write(const struct cloud_keys *keys, const char *region, uint64_t now_ms, struct ox_str *out)
{
    OX_CLEANUP(ox_free_ptr)
    char *host = ox_asprintf("kafka.%s.amazonaws.com", region); // as in AWS's signers, also for China
    OX_CLEANUP(ox_str_fini)
    struct ox_str url = {0};
    struct s3_presigned request = {host, "Action=kafka-cluster%3AConnect", "kafka-cluster", region, now_ms, LIFETIME_S};
    s3_presign(&request, keys, &url);
    ox_str_adds(&url, "&User-Agent=oxbow%2F" OX_VERSION);
    ox_base64_encode_url(out, url.data, url.len);
}

// A token ends with its keys. Keys that seem to have expired still get a second, because our clock may be wrong.
static ox_step signing_answer(struct ox_seq *s)
{
    struct signing *g = signing_of(s);
    const struct cloud_keys *keys = &g->credentials.keys;
    if (s->err) {
        ox_str_adds(&g->why, g->credentials.why);
        return OX_FINISH(s, g->canceled ? OX_E_CANCELED : OX_E_IO);
    }
    uint64_t now_ms = ox_wall_ms(s->loop);
    uint64_t left_s = keys->expires_ms ? (OX_MAX(keys->expires_ms, now_ms + 1000) - now_ms) / 1000 : LIFETIME_S;
    ox_str_adds(&g->fetch->body, "{\"access_token\": \"");
    token_write(keys, g->uri.region, now_ms, &g->fetch->body);
    ox_str_addf(&g->fetch->body, "\", \"expires_in\": %u}", (unsigned)OX_MIN(left_s, LIFETIME_S));
    return OX_FINISH(s, OX_OK);
}

static ox_step signing_get_keys(struct ox_seq *s)
{
    struct signing *g = signing_of(s);
    if (g->canceled || !g->is_set_up)
        return OX_FINISH(s, g->canceled ? OX_E_CANCELED : OX_E_IO);
    enum ox_err err = cloud_credentials_prepare(&g->credentials);
    OX_ASSERT(err == OX_OK || err == OX_E_BUSY); // no renewal has failed yet
    return err ? OX_PARK(s, &g->credentials.waiters, OX_FOREVER, signing_answer) : OX_GOTO(s, signing_answer);
}

static void signing_done(struct ox_seq *s)
{
    struct signing *g = signing_of(s);
    snprintf(g->fetch->why, sizeof g->fetch->why, "%s", ox_str_get(&g->why));
    cloud_credentials_fini(&g->credentials);
    ox_str_fini(&g->why);
    ox_free(g);
}

static void signing_cancel(struct ox_op *op)
{
    struct signing *g = CONTAINER_OF(op, struct ox_fetch, op)->body_state;
    g->canceled = true;
    cloud_credentials_cancel(&g->credentials);
}

// The region becomes part of the host name of STS.
static bool signing_set_names(struct signing *g, const char *region, const char *profile)
{
    if (!region || region[strspn(region, LOWER DIGITS "-")] ||
        (size_t)snprintf(g->uri.region, sizeof g->uri.region, "%s", region) >= sizeof g->uri.region)
        ox_str_addf(&g->why, "the region is %s. Set sasl.aws.region to a name such as eu-west-1",
                    region ? "not valid" : "neither in the name of a bootstrap server nor in AWS_REGION");
    else if (profile && (size_t)snprintf(g->uri.profile, sizeof g->uri.profile, "%s", profile) >= sizeof g->uri.profile)
        ox_str_addf(&g->why, "awsProfileName must be shorter than %zu bytes", sizeof g->uri.profile);
    return g->why.len == 0;
}

void ox_msk_fetch_token(const struct ox_s3_options *options, const char *region, const char *profile, struct ox_fetch *fetch)
{
    struct signing *g = ox_malloc(sizeof *g);
    struct cloud_credentials *c = &g->credentials;
    g->fetch = fetch;
    g->uri.provider = &s3_provider;
    c->quiet = true;
    region = region ? region : cloud_variable(options->environment, "AWS_REGION AWS_DEFAULT_REGION");
    g->is_set_up = signing_set_names(g, region, profile) &&
                   cloud_credentials_init(c, fetch->op.loop, &g->uri, options, &g->why) == OX_OK;
    ox_seq_start_op(&g->seq, fetch->op.loop, &fetch->op, "sign a token for MSK", signing_get_keys, signing_done);
    fetch->body_state = g;
    fetch->op.cancel = signing_cancel;
}

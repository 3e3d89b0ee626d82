// acceptor.c - a server's keytab, and the cache that keeps a recorded login from being played again.
#include <string.h>
#include <unistd.h>

#include "io/kerberos/kerberos_int.h"

// The library's own replay cache is in /var/tmp, which a container may lack.
gss_cred_id_t kerberos_acceptor_acquire(const struct ox_kerberos_acceptor *acceptor, struct ox_str *why)
{
    const struct kerberos_library *lib = &acceptor->lib;
    OX_CLEANUP(ox_free_ptr)
    char *replays = kerberos_memory_file_dup_name("file2", acceptor->replays);
    gss_key_value_element_desc sources[] = {{"keytab", acceptor->keytab}, {"rcache", replays}};
    gss_key_value_set_desc store = {OX_COUNT(sources), sources};
    gss_OID_set_desc mechanisms = {1, lib->mechanism};
    gss_cred_id_t credential = GSS_C_NO_CREDENTIAL;
    OM_uint32 minor = 0;
    OM_uint32 major = lib->gss_acquire_cred_from(&minor, acceptor->service, GSS_C_INDEFINITE, &mechanisms, GSS_C_ACCEPT,
                                                 &store, &credential, NULL, NULL);
    if (major != GSS_S_COMPLETE) {
        ox_str_adds(why, "the keytab cannot be used: ");
        kerberos_explain_status(lib, major, minor, why);
    }
    return credential;
}

// A service without a host matches any host and realm. The library may look up this machine in DNS when it first reads
// such a name, so that must not be left to each login.
static bool acceptor_name_service(struct ox_kerberos_acceptor *a, char *service, struct ox_str *why)
{
    gss_buffer_desc text = {strlen(service), service};
    gss_name_t name = GSS_C_NO_NAME;
    OM_uint32 minor = 0;
    OM_uint32 major = a->lib.gss_import_name(&minor, &text, a->lib.service_type, &name);
    if (major == GSS_S_COMPLETE)
        major = a->lib.gss_canonicalize_name(&minor, name, a->lib.mechanism, &a->service);
    if (major != GSS_S_COMPLETE)
        kerberos_explain_status(&a->lib, major, minor, why);
    a->lib.gss_release_name(&minor, &name);
    return major == GSS_S_COMPLETE;
}

static bool acceptor_init(struct ox_kerberos_acceptor *a, const char *service, struct ox_str *why)
{
    OX_CLEANUP(ox_free_ptr)
    char *name = ox_strdup(service);
    a->replays = kerberos_memory_file_open("", 0, why);
    if (a->replays < 0 || !kerberos_library_init(&a->lib, why) || !acceptor_name_service(a, name, why))
        return false;
    gss_cred_id_t credential = kerberos_acceptor_acquire(a, why);
    bool usable = credential != GSS_C_NO_CREDENTIAL;
    a->lib.gss_release_cred(&(OM_uint32){0}, &credential);
    return usable;
}

struct ox_kerberos_acceptor *ox_kerberos_acceptor_new(const char *keytab_path, const char *service, struct ox_str *why)
{
    struct ox_kerberos_acceptor *acceptor = ox_malloc(sizeof *acceptor);
    acceptor->keytab = ox_asprintf("FILE:%s", keytab_path);
    if (acceptor_init(acceptor, service, why))
        return acceptor;
    ox_kerberos_acceptor_free(acceptor);
    return NULL;
}

void ox_kerberos_acceptor_free(struct ox_kerberos_acceptor *acceptor)
{
    if (!acceptor)
        return;
    if (acceptor->service)
        acceptor->lib.gss_release_name(&(OM_uint32){0}, &acceptor->service);
    if (acceptor->replays >= 0)
        close(acceptor->replays);
    kerberos_library_fini(&acceptor->lib);
    ox_free(acceptor->keytab);
    ox_free(acceptor);
}

// library.c - finds the functions of MIT Kerberos, and explains their errors.
#include <dlfcn.h>
#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "io/kerberos/kerberos_int.h"

#define GSSAPI_LIBRARY "libgssapi_krb5.so.2" // it brings libkrb5 with it

static bool library_find(void *library, const char *name, void *ret_function)
{
    void *address = dlsym(library, name);
    memcpy(ret_function, (const void *)&address, sizeof address);
    return address != NULL;
}

static bool library_find_oid(void *library, const char *name, gss_OID *ret)
{
    const gss_OID *variable = dlsym(library, name);
    if (variable)
        *ret = *variable;
    return variable != NULL;
}

// The library stays loaded, because an abandoned call may still run in it.
bool kerberos_library_init(struct kerberos_library *lib, struct ox_str *why)
{
    void *library = dlopen(GSSAPI_LIBRARY, RTLD_NOW | RTLD_LOCAL);
    bool found = library && library_find_oid(library, "gss_mech_krb5", &lib->mechanism) &&
                 library_find_oid(library, "GSS_C_NT_HOSTBASED_SERVICE", &lib->service_type) &&
                 library_find_oid(library, "gss_nt_krb5_principal", &lib->principal_type);
#define OX_X(name) found = found && library_find(library, #name, (void *)&lib->name);
    KERBEROS_FUNCTIONS(OX_X)
#undef OX_X
    if (!found) {
        ox_str_addf(why, "MIT Kerberos cannot be loaded: %s; install the package libgssapi-krb5-2", dlerror());
        return false;
    }
    krb5_error_code code = lib->krb5_init_context(&lib->context);
    if (code) {
        ox_str_adds(why, "krb5.conf cannot be used: ");
        kerberos_explain(lib, code, why);
    }
    return !code;
}

void kerberos_library_fini(struct kerberos_library *lib)
{
    if (lib->context)
        lib->krb5_free_context(lib->context);
}

// ---- errors

// NULL where the library's text says enough.
static const char *error_find_cause(krb5_error_code code)
{
    switch (code) {
    case KRB5KRB_AP_ERR_SKEW:
    case KRB5KRB_AP_ERR_TKT_NYV:
    case KRB5_KDCREP_SKEW: return "a clock is wrong; compare those of the client, the broker and the KDC";
    case KRB5KRB_AP_ERR_TKT_EXPIRED: return "the ticket has expired, or a clock is wrong";
    case KRB5KRB_AP_ERR_NOT_US:
    case KRB5KRB_AP_ERR_NOKEY: return "the ticket is for an unknown service name or host";
    case KRB5KRB_AP_ERR_BADKEYVER:
    case KRB5KRB_AP_ERR_BAD_INTEGRITY: return "the keytab or the ticket has an old key";
    case KRB5KDC_ERR_PREAUTH_FAILED: return "the keytab has an old key";
    case KRB5KDC_ERR_S_PRINCIPAL_UNKNOWN: return "the KDC knows no such service name and host";
    default: return NULL;
    }
}

void kerberos_explain(const struct kerberos_library *lib, krb5_error_code code, struct ox_str *why)
{
    const char *cause = error_find_cause(code), *text = lib->krb5_get_error_message(lib->context, code);
    ox_str_addf(why, "%s%s%s", cause ? cause : "", cause ? ": " : "", text);
    lib->krb5_free_error_message(lib->context, text);
}

void kerberos_explain_status(const struct kerberos_library *lib, OM_uint32 major, OM_uint32 minor, struct ox_str *why)
{
    const char *cause = error_find_cause((krb5_error_code)minor);
    bool specific = cause || GSS_ROUTINE_ERROR(major) == GSS_S_FAILURE || GSS_ROUTINE_ERROR(major) == GSS_S_NO_CRED;
    OM_uint32 ignored = 0, position = 0;
    gss_buffer_desc text = GSS_C_EMPTY_BUFFER;
    lib->gss_display_status(&ignored, specific && minor ? minor : major,
                            specific && minor ? GSS_C_MECH_CODE : GSS_C_GSS_CODE, GSS_C_NO_OID, &position, &text);
    ox_str_addf(why, "%s%s%.*s", cause ? cause : "", cause ? ": " : "", (int)text.length,
                text.value ? (const char *)text.value : "");
    lib->gss_release_buffer(&ignored, &text);
}

// ---- files in memory

int kerberos_memory_file_open(const void *data, size_t len, struct ox_str *why)
{
    int fd = memfd_create("kerberos", MFD_CLOEXEC);
    if (fd >= 0 && write(fd, data, len) == (ssize_t)len)
        return fd;
    ox_str_addf(why, "cannot create a file in memory: %s", strerror(errno));
    if (fd >= 0)
        close(fd);
    return -1;
}

char *kerberos_memory_file_dup_name(const char *type, int fd)
{
    return ox_asprintf("%s:/proc/self/fd/%d", type, fd);
}

// material.c - reads certificates and keys in the formats that operators have: PEM, PKCS12 and DER.
#include <openssl/pkcs12.h>
#include <string.h>

#include "io/disk/whole_file.h"
#include "io/tls/tls_int.h"

#define FILE_BYTES_MAX (4U << 20)

enum ox_err ox_tls_read_file(const char *path, struct ox_str *contents, struct ox_str *why)
{
    int error = ox_whole_file_read(path, FILE_BYTES_MAX, contents);
    if (error)
        ox_str_addf(why, "cannot read %s: %s", path, strerror(error));
    return error ? OX_E_INVALID : OX_OK;
}

// The password is never NULL, which would make OpenSSL prompt on the terminal.
static const char *material_pem(struct tls_material *m, const struct ox_str *text, const char *password, bool want_key)
{
    BIO *bio = BIO_new_mem_buf(text->data, (int)text->len);
    void *secret = (void *)(uintptr_t)password;
    const char *fault = NULL;
    if (want_key) {
        m->key = PEM_read_bio_PrivateKey(bio, NULL, NULL, secret);
        if (!m->key && strstr(ox_str_get(text), "ENCRYPTED"))
            fault = "is encrypted, and the password is wrong or missing";
    } else {
        for (X509 *certificate; (certificate = PEM_read_bio_X509_AUX(bio, NULL, NULL, secret));)
            sk_X509_push(m->certificates, certificate);
        if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE)
            fault = "contains a damaged or incomplete certificate";
    }
    BIO_free(bio);
    return fault;
}

static const char *material_pkcs12(struct tls_material *m, PKCS12 *give_store, const char *password)
{
    X509 *own = NULL;
    int parsed = PKCS12_parse(give_store, PKCS12_mac_present(give_store) ? password : "", &m->key, &own, &m->certificates);
    PKCS12_free(give_store);
    if (own)
        sk_X509_unshift(m->certificates, own);
    if (parsed)
        return NULL;
    if (ERR_GET_REASON(ERR_peek_last_error()) == PKCS12_R_MAC_VERIFY_FAILURE)
        return "is a PKCS12 store, and the password is wrong or missing";
    return "is a PKCS12 store that cannot be decrypted; convert an old one with: openssl pkcs12 -legacy -noenc -in "
           "FILE";
}

static const char *material_der(struct tls_material *m, const struct ox_str *bytes, const char *password)
{
    const unsigned char *start = (const unsigned char *)ox_str_get(bytes);
    const unsigned char *at = start;
    PKCS12 *store = d2i_PKCS12(NULL, &at, (long)bytes->len);
    if (store)
        return material_pkcs12(m, store, password);
    at = start;
    X509 *certificate = d2i_X509(NULL, &at, (long)bytes->len);
    if (certificate)
        sk_X509_push(m->certificates, certificate);
    else
        m->key = d2i_AutoPrivateKey(NULL, &start, (long)bytes->len);
    return NULL;
}

const char *tls_material_parse(struct tls_material *m, const struct ox_str *bytes, const char *password, bool want_key)
{
    *m = (struct tls_material){.certificates = sk_X509_new_null()};
    if (strncmp(ox_str_get(bytes), "\xfe\xed\xfe\xed", 4) == 0)
        return "is a JKS store; convert it with: "
               "keytool -importkeystore -srckeystore FILE -destkeystore FILE.p12 -deststoretype PKCS12";
    bool pem = strstr(ox_str_get(bytes), "-----BEGIN ") != NULL;
    const char *fault = pem ? material_pem(m, bytes, password, want_key) : material_der(m, bytes, password);
    ERR_clear_error();
    if (fault)
        return fault;
    if (want_key)
        return m->key ? NULL : "contains no private key in PEM, PKCS12 or DER format";
    return sk_X509_num(m->certificates) > 0 ? NULL : "contains no certificate in PEM, PKCS12 or DER format";
}

void tls_material_fini(struct tls_material *m)
{
    sk_X509_pop_free(m->certificates, X509_free);
    EVP_PKEY_free(m->key);
}

bool ox_tls_read_as_pem(const struct ox_tls_source *file, bool key, struct ox_str *pem, struct ox_str *why)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    OX_CLEANUP(tls_material_fini)
    struct tls_material m = {0};
    if (ox_tls_read_file(file->path, &bytes, why) != OX_OK)
        return false;
    const char *fault = tls_material_parse(&m, &bytes, file->password ? file->password : "", key);
    if (fault) {
        ox_str_addf(why, "%s %s", file->path, fault);
        return false;
    }
    BIO *bio = BIO_new(BIO_s_mem());
    if (key)
        PEM_write_bio_PrivateKey(bio, m.key, NULL, NULL, 0, NULL, NULL);
    for (int i = 0; !key && i < sk_X509_num(m.certificates); i++)
        PEM_write_bio_X509(bio, sk_X509_value(m.certificates, i));
    char *text;
    long len = BIO_get_mem_data(bio, &text);
    ox_str_add(pem, text, (size_t)len);
    BIO_free(bio);
    return true;
}

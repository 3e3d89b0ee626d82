// signature.h - signatures (RFC 7518, section 3), and what else the files of this folder share.
#ifndef AUTH_CREDENTIALS_SIGNATURE_H
#define AUTH_CREDENTIALS_SIGNATURE_H

#include "auth/credentials/token.h"

// True if `signature`, which has been decoded, signs the `len` bytes of `text`. The key is a secret or a public key,
// and ox_token_key_fits must have accepted the algorithm for it.
bool signature_verify(const struct ox_token_key *key, const char *algorithm, const char *text, size_t len,
                      const struct ox_str *signature) OX_CHECKED;
// The reverse: appends the signature of a secret or a private key.
bool signature_create(const struct ox_token_key *key, const char *algorithm, const char *text, size_t len,
                      struct ox_str *signature) OX_CHECKED;
// Takes over an RSA or EC key, or frees it and returns false if it is too weak or does not fit `algorithm`, which may be
// NULL for the key's default.
bool key_adopt(struct ox_token_key *ret, struct evp_pkey_st *give_key, const char *algorithm) OX_CHECKED;
// Appends the bytes of the base64url up to the next dot or the end.
bool token_decode(const char *part, struct ox_str *bytes) OX_CHECKED;

#endif

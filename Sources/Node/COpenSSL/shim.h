// OpenSSL 3 for Swift, which sees neither its macros nor functions with a variable number of arguments: a
// function stands in for each.
#ifndef PARLEY_COPENSSL_H
#define PARLEY_COPENSSL_H

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

/// Settings for a server on sockets that don't block: a write may take a part of the bytes, which may have
/// moved until it is repeated; idle connections keep no buffers; nobody begins another handshake. The chain is
/// that of the certificate's file: OpenSSL would build and verify one in each handshake.
static inline void parley_tls_prepare(SSL_CTX *context) {
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                                  SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
}

/// This connection keeps its buffers between records.
static inline void parley_tls_keep_buffers(SSL *session) { SSL_clear_mode(session, SSL_MODE_RELEASE_BUFFERS); }

/// A new private key on the curve P-256.
static inline EVP_PKEY *parley_new_private_key(void) { return EVP_EC_gen("P-256"); }

/// Whether a list of revocations was read into the store.
static inline int parley_has_revocations(X509_STORE *store) {
    STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);
    for (int place = 0; place < sk_X509_OBJECT_num(objects); place++) {
        if (X509_OBJECT_get_type(sk_X509_OBJECT_value(objects, place)) == X509_LU_CRL) return 1;
    }
    return 0;
}

/// Where an authority has published no revocations, none of its certificates is revoked.
static inline int parley_without_revocations(int isGood, X509_STORE_CTX *context) {
    return isGood || X509_STORE_CTX_get_error(context) == X509_V_ERR_UNABLE_TO_GET_CRL;
}

#endif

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

/// A certificate that comes without a chain gets one from this store, in each handshake.
static inline void parley_tls_complete_chains(SSL_CTX *context, X509_STORE *store) {
    SSL_CTX_clear_mode(context, SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set1_chain_cert_store(context, store);
}

/// This connection keeps its buffers between records.
static inline void parley_tls_keep_buffers(SSL *session) { SSL_clear_mode(session, SSL_MODE_RELEASE_BUFFERS); }

/// A new private key on the curve P-256.
static inline EVP_PKEY *parley_new_private_key(void) { return EVP_EC_gen("P-256"); }

/// Every connection does a full handshake. TLS 1.3 needs both settings for tickets.
static inline void parley_tls_disable_resumption(SSL_CTX *context) {
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    SSL_CTX_set_num_tickets(context, 0);
}

#endif

// libcurl for Swift. Its option functions are variadic, which Swift cannot call: one typed function for each
// kind of argument stands in for them.
#ifndef PARLEY_CCURL_H
#define PARLEY_CCURL_H

#include <curl/curl.h>
#include <errno.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>

static inline CURLcode parley_curl_set_long(CURL *handle, CURLoption option, long value) {
    return curl_easy_setopt(handle, option, value);
}

static inline CURLcode parley_curl_set_offset(CURL *handle, CURLoption option, int64_t value) {
    return curl_easy_setopt(handle, option, (curl_off_t)value);
}

static inline CURLcode parley_curl_set_pointer(CURL *handle, CURLoption option, const void *value) {
    return curl_easy_setopt(handle, option, value);
}

static inline CURLcode parley_curl_set_string(CURL *handle, CURLoption option, const char *value) {
    return curl_easy_setopt(handle, option, value);
}

static inline CURLcode parley_curl_set_list(CURL *handle, CURLoption option, struct curl_slist *value) {
    return curl_easy_setopt(handle, option, value);
}

typedef size_t (*parley_curl_data_function)(char *, size_t, size_t, void *);
static inline CURLcode parley_curl_set_function(CURL *handle, CURLoption option, parley_curl_data_function value) {
    return curl_easy_setopt(handle, option, value);
}

static inline CURLcode parley_curl_set_prerequest(CURL *handle, curl_prereq_callback value) {
    return curl_easy_setopt(handle, CURLOPT_PREREQFUNCTION, value);
}

static inline CURLcode parley_curl_set_progress(CURL *handle, curl_xferinfo_callback value) {
    return curl_easy_setopt(handle, CURLOPT_XFERINFOFUNCTION, value);
}

static inline CURLcode parley_curl_set_socket_observer(CURL *handle, curl_sockopt_callback value) {
    return curl_easy_setopt(handle, CURLOPT_SOCKOPTFUNCTION, value);
}

static inline CURLcode parley_curl_set_tls_function(CURL *handle, curl_ssl_ctx_callback value) {
    return curl_easy_setopt(handle, CURLOPT_SSL_CTX_FUNCTION, value);
}

/// The `SSL` of the transfer's connection; NULL without TLS.
static inline void *parley_curl_tls_connection(CURL *handle) {
    struct curl_tlssessioninfo *info = NULL;
    if (curl_easy_getinfo(handle, CURLINFO_TLS_SSL_PTR, &info) != CURLE_OK || info == NULL) return NULL;
    return info->backend == CURLSSLBACKEND_OPENSSL ? info->internals : NULL;
}

/// The socket of the handle's connection; -1 if it has none.
static inline int parley_curl_active_socket(CURL *handle) {
    curl_socket_t socket = CURL_SOCKET_BAD;
    return curl_easy_getinfo(handle, CURLINFO_ACTIVESOCKET, &socket) == CURLE_OK ? socket : -1;
}

/// Whether libcurl uses OpenSSL 3, whose objects its callbacks then pass.
static inline int parley_curl_has_openssl(void) {
    const char *version = curl_version_info(CURLVERSION_NOW)->ssl_version;
    return version != NULL && strncmp(version, "OpenSSL/3", 9) == 0;
}

static inline CURLcode parley_curl_get_long(CURL *handle, CURLINFO info, long *value) {
    return curl_easy_getinfo(handle, info, value);
}

static inline CURLcode parley_curl_get_offset(CURL *handle, CURLINFO info, int64_t *value) {
    curl_off_t found = 0;
    CURLcode code = curl_easy_getinfo(handle, info, &found);
    *value = found;
    return code;
}

static inline CURLcode parley_curl_get_pointer(CURL *handle, CURLINFO info, void **value) {
    return curl_easy_getinfo(handle, info, value);
}

static inline CURLMcode parley_curl_multi_set_long(CURLM *multi, CURLMoption option, long value) {
    return curl_multi_setopt(multi, option, value);
}

static inline CURLMcode parley_curl_multi_set_pointer(CURLM *multi, CURLMoption option, void *value) {
    return curl_multi_setopt(multi, option, value);
}

static inline CURLMcode parley_curl_multi_set_socket_function(CURLM *multi, curl_socket_callback value) {
    return curl_multi_setopt(multi, CURLMOPT_SOCKETFUNCTION, value);
}

static inline CURLMcode parley_curl_multi_set_timer_function(CURLM *multi, curl_multi_timer_callback value) {
    return curl_multi_setopt(multi, CURLMOPT_TIMERFUNCTION, value);
}

/// How many bytes that were written to a socket its peer has not acknowledged yet.
static inline int64_t parley_unacknowledged(int socket) {
    int count = 0;
    return ioctl(socket, SIOCOUTQ, &count) == 0 ? count : 0;
}

/// The local port of an IPv4 or IPv6 socket; -1 for any other descriptor.
static inline int parley_local_port(int socket) {
    union { struct sockaddr any; struct sockaddr_in v4; struct sockaddr_in6 v6; } address;
    socklen_t length = sizeof address;
    if (getsockname(socket, &address.any, &length) != 0) return -1;
    if (address.any.sa_family == AF_INET) return ntohs(address.v4.sin_port);
    return address.any.sa_family == AF_INET6 ? ntohs(address.v6.sin6_port) : -1;
}

/// Copies an IP address into 16 bytes of space, and returns its length; 0 for another family.
static inline int parley_curl_copy_address(const struct curl_sockaddr *address, uint8_t *bytes) {
    if (address->family != AF_INET && address->family != AF_INET6) return 0;
    int length = address->family == AF_INET ? 4 : 16;
    size_t offset = length == 4 ? offsetof(struct sockaddr_in, sin_addr) : offsetof(struct sockaddr_in6, sin6_addr);
    memcpy(bytes, (const uint8_t *)address + offsetof(struct curl_sockaddr, addr) + offset, length);
    return length;
}

/// Opens a socket for the address. Sets `exhausted` if that fails for lack of descriptors or memory.
static inline int parley_curl_open_socket(const struct curl_sockaddr *address, bool *exhausted) {
    int descriptor = socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
    if (descriptor < 0 && errno != EAFNOSUPPORT) *exhausted = true;
    return descriptor;
}

/// The outcome that a CURLMSG_DONE message carries in its union.
static inline CURLcode parley_curl_message_result(const CURLMsg *message) { return message->data.result; }

/// Flags that are macros of casts, which Swift does not see.
static inline long parley_curl_http_1_1(void) { return CURL_HTTP_VERSION_1_1; }

/// What a curl_prereq_callback answers.
static inline int parley_curl_go_on(void) { return CURL_PREREQFUNC_OK; }
static inline int parley_curl_abort(void) { return CURL_PREREQFUNC_ABORT; }

#endif

// The files that are embedded when the program is built: the page at /ui/, those for Prometheus and Grafana,
// and the OpenAPI document.
#ifndef CWEBUI_H
#define CWEBUI_H

/// One file.
struct parley_page_file {
    /// Its name below /ui/, or its whole path.
    const char *name;
    /// Its first byte, and how many it has.
    const unsigned char *bytes;
    unsigned long count;
};

/// The first file.
const struct parley_page_file *parley_page_files(void);

/// How many there are.
unsigned long parley_page_count(void);

/// The OpenAPI document's first byte, and how many it has.
const unsigned char *parley_openapi_bytes(void);
unsigned long parley_openapi_count(void);

#endif

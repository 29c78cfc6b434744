// The files of the page at /ui/, and those for Prometheus and Grafana, embedded when the program is built.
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

#endif

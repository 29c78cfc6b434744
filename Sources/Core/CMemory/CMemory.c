#include "CMemory.h"
// The functions are in the header, to be inlined; a target must have a source.

// libfuse's low-level interface, in the version that this module is written for.
#pragma once

#define FUSE_USE_VERSION 35  // NOLINT(cppcoreguidelines-macro-usage): the library asks for it
#include <fuse3/fuse_lowlevel.h>

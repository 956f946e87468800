// Huge pages for a reactor's heap. The chunk maps of a large volume span more small pages than the TLB holds.
#pragma once

namespace cairn::node {

// Applies to what the calling thread's jemalloc arena maps from now on, once it has grown past a few MiB. Does nothing
// with another allocator, or where transparent huge pages are disabled.
void use_huge_pages_for_large_heap();

}  // namespace cairn::node

// Loans: memory that another thread uses for a while, in place. The lender keeps its references, which nobody but its
// own thread counts; the borrower gets Bufs over the same bytes with counts of their own, and when the last of those
// has died the loan goes home and the lender's references are dropped there.
//
//   message.data = mem::lend(pool, std::move(data));   // on the lender's thread, `pool` being its own
//   ...                                                // what is in `message` is the other thread's now
#pragma once

#include "mem/buf_chain.h"
#include "mem/pool.h"

namespace cairn::mem {

// `home`: of the thread that lends; it has a HomeMail, and outlives the loan. Whoever else has references to the chain
// doesn't write to it meanwhile. An empty chain is itself.
BufChain lend(Pool& home, BufChain chain);
// All that the lender keeps for as long as `borrowed` exists. The borrower may look at it, but not copy its Bufs.
const BufChain& kept_by_lender(const Buf& borrowed);

}  // namespace cairn::mem

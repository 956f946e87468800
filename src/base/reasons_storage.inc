// Storage, calls between nodes, and volumes: from 1.
CAIRN_REASON(overloaded, 1)          // busy: the request has waited long for a disk that works at its full rate
CAIRN_REASON(queue_full, 2)          // busy: a queue of SRPC or of the engine has no room for the request
CAIRN_REASON(no_credits, 3)          // the call ended unsent, while it waited for its connection's credits
CAIRN_REASON(late_write, 4)          // busy: another gateway writes the same blocks, so the write must be sent again
CAIRN_REASON(room_expected, 5)       // no_space: data is being moved off the full shard
CAIRN_REASON(leader_hint, 6)         // unavailable; details: the group's leader, its term, and its index or 0
CAIRN_REASON(mismatch, 7)            // condition_failed; details: a batch's condition, or the first byte that differs
CAIRN_REASON(metadata_full, 8)       // no_space: the metadata store is full, whatever the pools have left
CAIRN_REASON(connect_failed, 9)      // connect(2) has failed, and the message names the address
CAIRN_REASON(client_key_revoked, 10) // unauthenticated: the client key was removed or has expired
CAIRN_REASON(outcome_forgotten, 11)  // closed: the server no longer knows whether it executed a sequenced call

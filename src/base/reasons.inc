// The reasons of errors. The numbers travel between nodes and the names to clients of the admin API, so neither may
// change.

// Storage, calls between nodes, and volumes: from 1.
CAIRN_REASON(overloaded, 1)  // busy: the request has waited long for a disk that works at its full rate
CAIRN_REASON(queue_full, 2)  // busy: a queue of SRPC or of the engine has no room for the request
CAIRN_REASON(no_credits, 3)  // the call ended unsent, while it waited for its connection's credits
CAIRN_REASON(late_write, 4)  // busy: another gateway writes the same blocks, so the write must be sent again
CAIRN_REASON(room_expected, 5)  // no_space: data is being moved off the full shard
CAIRN_REASON(leader_hint, 6)  // unavailable; details: the group's leader, its term, and its index or 0
CAIRN_REASON(mismatch, 7)  // condition_failed; details: a batch's condition, or the first byte that differs
CAIRN_REASON(metadata_full, 8)  // no_space: the metadata store is full, whatever the pools have left
CAIRN_REASON(connect_failed, 9)  // connect(2) has failed, and the message names the address
CAIRN_REASON(client_key_revoked, 10)  // unauthenticated: the client key was removed or has expired
CAIRN_REASON(outcome_forgotten, 11)  // closed: the server no longer knows whether it executed a sequenced call

// Objects, identity, backups and files: from 100.
CAIRN_REASON(no_bucket, 100)  // the bucket does not exist, or its name has gone to another one
CAIRN_REASON(no_key, 101)  // the key has no current version
CAIRN_REASON(no_version, 102)  // the key does not have the version that was named
CAIRN_REASON(no_upload, 103)  // the multipart upload does not exist, or has ended
CAIRN_REASON(delete_marker, 104)  // the version that was looked for is a delete marker; details[0] is its id
CAIRN_REASON(no_encryption_key, 105)  // the named encryption key, or that version of it, does not exist
CAIRN_REASON(restricted_key, 106)  // the user is in no group that may use the encryption key
CAIRN_REASON(wrong_customer_key, 107)  // the request lacks the customer's key that the object or upload needs
CAIRN_REASON(object_lost, 108)  // the object's record exists, and its data is gone
CAIRN_REASON(object_locked, 109)  // a retention or a legal hold protects the version
CAIRN_REASON(quota_exceeded, 110)  // of a bucket or of its owner
CAIRN_REASON(unknown_pool, 111)  // no pool has the name that was given for a bucket
CAIRN_REASON(bucket_uncounted, 112)  // the bucket's usage must be counted first
CAIRN_REASON(user_disabled, 113)  // the user is disabled or suspended
CAIRN_REASON(access_denied, 114)  // no policy or ACL allows the request
CAIRN_REASON(access_key_expired, 115)  // the access key has passed its expiry date
CAIRN_REASON(token_expired, 116)  // the identity provider's token has passed its expiry date
CAIRN_REASON(issuer_unreachable, 117)  // the OpenID Connect provider is unavailable or misconfigured
CAIRN_REASON(ldap_unreachable, 118)  // no LDAP server could be opened; the message names them

// Nodes, the cluster and the admin API: from 300.
CAIRN_REASON(old_format, 300)  // a cluster map is older than the formats that this release runs with
CAIRN_REASON(media_error, 301)  // a file could not be read, with EIO
CAIRN_REASON(listen_failed, 302)  // a server can't have its address or port
CAIRN_REASON(tls_failed, 303)  // only one side wants TLS, or its handshake has failed
CAIRN_REASON(former_device, 304)  // the disk was removed from this cluster, and may still hold its data
CAIRN_REASON(device_in_cluster, 305)  // the disk still belongs to the cluster
CAIRN_REASON(device_truncated, 306)  // the disk is smaller than its header says
CAIRN_REASON(metadata_skipped, 307)  // corrupt: a salvage has skipped unreadable metadata, so it may have missed data
CAIRN_REASON(device_corrupt, 308)  // device_fenced: the device could not be opened, because it is corrupt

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

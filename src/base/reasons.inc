// The reasons of errors. The numbers travel between nodes and the names to clients of the admin API, so neither may
// change.

// Storage and calls between nodes: from 1.

// Objects, identity and backups: from 100.

// Volumes and files: from 200.

// Nodes and the cluster: from 300.

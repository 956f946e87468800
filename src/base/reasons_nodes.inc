// Nodes, the cluster and the admin API: from 300.

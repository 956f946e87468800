apiVersion: v2
name: cairn-csi
description: Volumes of a Cairn cluster, over NVMe/TCP and NFS
type: application
version: 0.5.0
appVersion: "0.5.0"

// Chinese for file systems and shares.
export const files = {
  ACLs: "ACL",
  "Access to this share ends, unless another entry gives it. Files are kept.":
    "除非另有条目授权，否则将无法再访问此共享。文件会保留。",
  "All its files and folders are destroyed. This can't be undone.":
    "其中的所有文件和文件夹都将被销毁。此操作无法撤销。",
  "All its files and folders are destroyed: {files}, with {size}. This can't be undone.":
    "其中的所有文件和文件夹都将被销毁：共 {files} 个，{size}。此操作无法撤销。",
  "Allow group": "允许用户组",
  "Allow network": "允许网络",
  "Allow user": "允许用户",
  "Allowed networks": "允许的网络",
  Automatic: "自动",
  "Automatic prefers POSIX, unless the share is SMB only or the file system has Windows ACLs.":
    "“自动”优先使用 POSIX，除非共享仅限 SMB 或文件系统已有 Windows ACL。",
  "Create file system": "创建文件系统",
  "Create share": "创建共享",
  "Delete file system {name}?": "删除文件系统 {name}？",
  "Delete share {name}?": "删除共享 {name}？",
  "FUSE, on a node": "FUSE（在节点上运行）",
  "FUSE, on another machine": "FUSE（在其他机器上运行）",
  "Faster, because clients may cache. NFS and FUSE can then only read.":
    "客户端可以缓存，因此更快。此时 NFS 和 FUSE 只能读取。",
  "File systems for Windows and macOS.": "供 Windows 和 macOS 使用的文件系统。",
  "Full control": "完全控制",
  "Its SMB clients are disconnected. The file system and its files are kept.":
    "其 SMB 客户端将断开连接。文件系统及其中的文件会保留。",
  "Mounts in this network stop working, unless another allowed network includes them.":
    "此网络中的挂载将失效，除非另一个允许的网络包含它们。",
  "NFS trusts the user IDs that these machines send.": "NFS 信任这些机器发送的用户 ID。",
  "Needs a password": "需要设置密码",
  "No machine may mount it by NFS.": "没有机器可以通过 NFS 挂载。",
  "No user may connect.": "没有用户可以连接。",
  "Not required": "可选",
  "Other protocols": "其他协议",
  "POSIX, for all protocols": "POSIX，对所有协议生效",
  "Require encryption": "要求加密",
  "Root on these machines has no special rights.": "这些机器上的 root 没有特殊权限。",
  "Root squash": "压缩 root 权限",
  "SMB only": "仅限 SMB",
  "Server groups": "服务端用户组",
  "Shared files, over NFS, SMB and FUSE.": "通过 NFS、SMB 和 FUSE 共享的文件。",
  "The cluster looks up each user's groups, in place of the list that the client sends.":
    "由集群查询每个用户所属的组，而不使用客户端发送的列表。",
  "There are no file systems yet.": "还没有文件系统。",
  "There are no shares yet.": "还没有共享。",
  "This file system does not respond. The overview says why.": "此文件系统没有响应。原因见概览。",
  "Users and groups": "用户和用户组",
  "Windows, only for SMB": "Windows，仅对 SMB 生效",
  "You can allow more users afterwards.": "之后还可以允许更多用户。",
};

// The console's pages: their addresses, their places in the menu, and who sees them.
import {
  Archive,
  Camera,
  CircleUser,
  DatabaseBackup,
  FileKey,
  FolderOpen,
  FolderTree,
  Gauge,
  HardDrive,
  KeyRound,
  Layers,
  LayoutDashboard,
  LifeBuoy,
  type LucideIcon,
  Monitor,
  ScrollText,
  Server,
  Share2,
  ShieldCheck,
  Ticket,
  User,
  Users as UsersIcon,
} from "lucide-react";
import type { ComponentType } from "react";
import type { Text } from "../i18n";
import { AuditLog } from "../pages/access/AuditLog";
import { ClientKeys } from "../pages/access/clientKeys/ClientKeys";
import { GroupPage, Groups } from "../pages/access/groups/Groups";
import { NamedPolicies, NamedPolicyPage } from "../pages/access/groups/NamedPolicies";
import { Keys } from "../pages/access/Keys";
import { MyAccount } from "../pages/access/MyAccount";
import { Tokens } from "../pages/access/Tokens";
import { UserPage } from "../pages/access/UserPage";
import { Users } from "../pages/access/Users";
import { Backups } from "../pages/backups/Backups";
import { BucketPage } from "../pages/buckets/BucketPage";
import { Buckets } from "../pages/buckets/Buckets";
import { FileSystemPage } from "../pages/files/FileSystemPage";
import { FileSystems } from "../pages/files/FileSystems";
import { SharePage } from "../pages/files/SharePage";
import { Shares } from "../pages/files/Shares";
import { TargetPage } from "../pages/hosts/TargetPage";
import { Targets } from "../pages/hosts/Targets";
import { NodePage } from "../pages/nodes/NodePage";
import { Nodes } from "../pages/nodes/Nodes";
import { Folder } from "../pages/objects/Folder";
import { OwnBuckets } from "../pages/objects/OwnBuckets";
import { Overview } from "../pages/overview/Overview";
import { Performance } from "../pages/performance/Performance";
import { Pools } from "../pages/pools/Pools";
import { Support } from "../pages/Support";
import { Snapshots } from "../pages/volumes/Snapshots";
import { VolumePage } from "../pages/volumes/VolumePage";
import { Volumes } from "../pages/volumes/Volumes";
import type { Right } from "./session";

export interface Section {
  path: string;
  label: Text;
  icon: LucideIcon;
  needs: Right;
  list: ComponentType;
  /** At PATH/NAME and PATH/NAME/REST. */
  item?: ComponentType<{ name: string; rest: string }>;
}

// prettier-ignore
export const MENU: [group: Text, sections: Section[]][] = [
  ["Cluster", [
    { path: "overview", label: "Overview", icon: LayoutDashboard, needs: "view", list: Overview },
    { path: "performance", label: "Performance", icon: Gauge, needs: "view", list: Performance, item: Performance },
    { path: "nodes", label: "Nodes", icon: Server, needs: "view", list: Nodes, item: NodePage },
    { path: "pools", label: "Pools", icon: Layers, needs: "view", list: Pools },
    { path: "backups", label: "Backups", icon: DatabaseBackup, needs: "view", list: Backups },
    { path: "support", label: "Support", icon: LifeBuoy, needs: "administer", list: Support },
  ]],
  ["Block storage", [
    { path: "volumes", label: "Volumes", icon: HardDrive, needs: "storage", list: Volumes, item: VolumePage },
    { path: "snapshots", label: "Snapshots", icon: Camera, needs: "storage", list: Snapshots },
    { path: "hosts", label: "Hosts and targets", icon: Monitor, needs: "storage", list: Targets, item: TargetPage },
  ]],
  ["File storage", [
    { path: "file-systems", label: "File systems", icon: FolderTree, needs: "storage", list: FileSystems, item: FileSystemPage },
    { path: "shares", label: "SMB shares", icon: Share2, needs: "view", list: Shares, item: SharePage },
  ]],
  ["Object storage", [
    { path: "buckets", label: "Buckets", icon: Archive, needs: "view", list: Buckets, item: BucketPage },
    { path: "objects", label: "Object browser", icon: FolderOpen, needs: "objects", list: OwnBuckets, item: Folder },
  ]],
  ["Access", [
    { path: "account", label: "My account", icon: CircleUser, needs: "account", list: MyAccount },
    { path: "users", label: "Users", icon: User, needs: "view", list: Users, item: UserPage },
    { path: "groups", label: "Groups", icon: UsersIcon, needs: "view", list: Groups, item: GroupPage },
    { path: "policies", label: "Named policies", icon: ShieldCheck, needs: "view", list: NamedPolicies, item: NamedPolicyPage },
    { path: "keys", label: "Access keys", icon: KeyRound, needs: "view", list: Keys },
    { path: "client-keys", label: "Client keys", icon: FileKey, needs: "administer", list: ClientKeys },
    { path: "tokens", label: "Admin tokens", icon: Ticket, needs: "administer", list: Tokens },
    { path: "audit", label: "Audit log", icon: ScrollText, needs: "administer", list: AuditLog },
  ]],
];

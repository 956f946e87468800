// `npm run check` generates the schema from the admin API's OpenAPI description.
import type { components, paths } from "../../generated/schema";

type Schemas = components["schemas"];

export type Bucket = Schemas["Bucket"];
export type BucketDetails = Schemas["BucketDetails"];
export type BusiestBuckets = Schemas["BusiestBuckets"];
export type BusiestVolumes = Schemas["BusiestVolumes"];
export type ClusterStatus = paths["/v1/cluster/status"]["get"]["responses"][200]["content"]["application/json"];
export type Device = Schemas["Device"];
export type FileSystem = Schemas["FileSystem"];
export type Gateway = Schemas["Gateway"];
export type Health = Schemas["Health"];
export type History = Schemas["History"];
export type HostSession = Schemas["Session"];
export type JoinToken = Schemas["JoinToken"];
export type Key = Schemas["Key"];
export type Link = Schemas["Link"];
export type Losses = Schemas["Losses"];
export type NewKey = Schemas["NewKey"];
export type NewToken = Schemas["NewToken"];
export type NewUser = Schemas["NewUser"];
export type Node = Schemas["Node"];
export type NodeStatus = Schemas["NodeStatus"];
export type Pool = Schemas["Pool"];
export type Quota = Schemas["Quota"];
export type Rates = Schemas["Rates"];
export type Role = Schemas["Role"];
export type Share = Schemas["Share"];
export type SilentNode = Schemas["SilentNode"];
export type Snapshot = Schemas["Snapshot"];
export type Target = Schemas["Target"];
export type Token = Schemas["Token"];
export type User = Schemas["User"];
export type Volume = Schemas["Volume"];
export type VolumeLatency = Schemas["VolumeLatency"];

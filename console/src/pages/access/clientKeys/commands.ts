// The commands with which another machine uses a client key.
import type { Health } from "../../../api/types";
import { shell } from "../../../text/addresses";

export interface Connection {
  /** The SRPC address of any node. */
  node: string;
  keyFile: string;
  readOnly?: boolean;
}

export const PLACEHOLDERS: Connection = { node: "NODE", keyFile: "CLIENT_KEY_FILE" };

export function anyNode(health: Health | undefined): string {
  return health?.nodes.find((node) => node.state === "up")?.address || PLACEHOLDERS.node;
}

function options({ node, keyFile, readOnly }: Connection): string {
  return shell` --node ${node} --key-file ${keyFile}` + (readOnly ? " --read-only" : "");
}

export function mountCommand(system: string, connection: Connection): string {
  return shell`cairn fs mount ${system} /mnt` + options(connection);
}

export function serveCommand(volume: string, connection: Connection): string {
  return shell`cairn volume serve ${volume} --socket ${`/run/${volume}.sock`}` + options(connection);
}

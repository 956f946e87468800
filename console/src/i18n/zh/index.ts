// Simplified Chinese, by the English text.
import { access } from "./access";
import { backups } from "./backups";
import { cluster } from "./cluster";
import { common } from "./common";
import { files } from "./files";
import { objects } from "./objects";
import { volumes } from "./volumes";

export const zh = { ...access, ...backups, ...cluster, ...common, ...files, ...objects, ...volumes };

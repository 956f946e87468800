import { readFileSync } from "node:fs";
import { defineConfig, type Plugin } from "vite";

/** The licenses of the libraries in the bundle require that their notices go with it. */
const licenses: Plugin = {
  name: "licenses",
  generateBundle() {
    const folders = [...this.getModuleIds()].flatMap((id) => /node_modules\/(?:@[^/]+\/)?[^/]+/.exec(id)?.[0] ?? []);
    const notices = [...new Set(folders)]
      .sort()
      .map((folder) => `# ${folder.replace("node_modules/", "")}\n\n${readFileSync(`${folder}/LICENSE`, "utf8")}`);
    this.emitFile({ type: "asset", fileName: "licenses.txt", source: notices.join("\n") });
  },
};

// `npm run dev` serves the page with live reload, and passes all else to a running node.
const node = process.env["CAIRN_ENDPOINT"] ?? "http://127.0.0.1:7070";

export default defineConfig({
  base: "./",
  plugins: [licenses],
  build: {
    // The page's Content-Security-Policy allows no data: URLs.
    assetsInlineLimit: 0,
    chunkSizeWarningLimit: 800,
    modulePreload: false,
    rollupOptions: {
      onwarn(warning, warn) {
        // "use client" in the libraries is meant for server-side rendering.
        if (warning.code !== "MODULE_LEVEL_DIRECTIVE") warn(warning);
      },
    },
  },
  server: { proxy: { "/v1": node, "/console": node } },
});

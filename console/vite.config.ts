import { defineConfig } from "vite";

// `npm run dev` serves the page with live reload, and passes all else to a running node.
const node = process.env["CAIRN_ENDPOINT"] ?? "http://127.0.0.1:7070";

export default defineConfig({
  base: "./",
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

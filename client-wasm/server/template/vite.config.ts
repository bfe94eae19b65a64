import { defineConfig } from "vite";

export default defineConfig({
  server: {
    // By default Vite serves the whole folder, which also holds admin keys.
    fs: { allow: ["index.html", "deploy.json", "src", "node_modules"] },
    watch: { ignored: ["**/.holdfast/**"] },
  },
  build: {
    rolldownOptions: {
      onLog(level, log, report) {
        // "use client" matters only to frameworks with server components.
        if (log.code !== "MODULE_LEVEL_DIRECTIVE") report(level, log);
      },
    },
  },
});

import { StrictMode } from "react";
import { createRoot } from "react-dom/client";

import { App } from "./app.js";
import { loadAuth } from "./auth/auth.js";

void loadAuth().then((auth) => {
  createRoot(document.getElementById("app") as HTMLElement).render(
    <StrictMode>
      <App auth={auth} />
    </StrictMode>,
  );
});

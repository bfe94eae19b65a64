/** Finds the signed-in user, and shows their photos or the sign-in page. */

import { type ReactNode, StrictMode } from "react";
import { createRoot } from "react-dom/client";

import { openLibrary } from "./library";
import { Photos } from "./photos";
import { SignIn } from "./sign-in";
import { errorText } from "./text";
import "./style.css";

// The condition is a constant, so a build contains only one of the two files.
const { auth } = import.meta.env.DEV ? await import("./auth/local") : await import("./auth/oidc");

async function signOut(): Promise<void> {
  await auth.signOut();
  // A new page keeps nothing of the previous user.
  location.reload();
}

async function firstPage(): Promise<ReactNode> {
  try {
    const session = await auth.restore();
    if (!session) return <SignIn auth={auth} />;
    return <Photos library={openLibrary(session)} userName={session.name} onSignOut={signOut} />;
  } catch (error) {
    return <SignIn auth={auth} initialError={errorText(error)} />;
  }
}

const container = document.getElementById("app");
if (!container) throw new Error("index.html has no element #app");
createRoot(container).render(<StrictMode>{await firstPage()}</StrictMode>);

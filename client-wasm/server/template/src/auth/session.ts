/** What the app needs from a way of signing in. */

/** A signed-in user. */
export interface Session {
  /** The claim `sub` of the user's tokens. */
  readonly id: string;
  readonly name: string;
  /** Returns the user's JWT. `refresh` is true after the store has refused the previous one. */
  readonly token: (request: { readonly refresh: boolean }) => Promise<string>;
}

export interface Auth {
  /** Whether `signIn` takes a name from the app's own form. */
  readonly asksForName: boolean;
  /** Finds the signed-in user when the page loads. The sign-in page shows the message of a rejection. */
  restore(): Promise<Session | undefined>;
  /** Signs in, and loads the page again. */
  signIn(name: string): Promise<void>;
  signOut(): Promise<void>;
}

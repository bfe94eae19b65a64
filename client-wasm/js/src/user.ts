/** Tells users apart by their tokens. Nothing is verified here: this keeps one user's work from the next, and nodes grant access. */

/** The user of a request without a token. */
export const ANONYMOUS = "";
/** The one user of all tokens that name none, such as those of signed URLs. */
export const UNNAMED = "unnamed";

/** The same for every token of one user. It holds no secret, so it may be stored. */
export function userOf(token: string | undefined): string {
  if (token === undefined) {
    return ANONYMOUS;
  }
  return /^hfk_[^_]+(?=_)/.exec(token)?.[0] ?? subjectOf(token) ?? UNNAMED;
}

/** The issuer and subject, if the token is a JWT. */
function subjectOf(token: string): string | undefined {
  const [, payload = ""] = token.split(".");
  try {
    const bytes = Uint8Array.from(atob(payload.replaceAll("-", "+").replaceAll("_", "/")), (character) => character.charCodeAt(0));
    const { iss, sub }: Record<string, unknown> = JSON.parse(new TextDecoder().decode(bytes));
    return sub === undefined ? undefined : JSON.stringify([iss, sub]);
  } catch {
    return undefined;
  }
}

/** Why a call of `owner` must not go on as `user`; undefined if it may. An anonymous call goes on as the user who signs in. */
export function changeOfUser(owner: string, user: string): { code: "unauthenticated" | "user-changed"; message: string } | undefined {
  if (owner === ANONYMOUS || owner === user) {
    return undefined;
  }
  return user === ANONYMOUS
    ? { code: "unauthenticated", message: "the user who made this call has signed out" }
    : { code: "user-changed", message: "another user has signed in since this call was made" };
}

/** Listens to abort signals. Thousands of calls may share one signal, so each signal gets a single event listener. */

/** Any one of them ends a piece of work. */
export type Signals = readonly (AbortSignal | undefined)[];

const listeners = new WeakMap<AbortSignal, Set<() => void>>();
/** By a child signal: makes it follow its parent, until the returned function is called. */
const links = new WeakMap<AbortSignal, () => () => void>();

/**
 * Makes `parent` abort `child`. A server drops a child per request without notice, so the parent refers to it only while
 * {@link onAbort} listens to it. Read its state through {@link synced}.
 */
export function link(child: AbortController, parent: AbortSignal): void {
  links.set(child.signal, () => onAbort(parent, () => child.abort(parent.reason)));
}

/** The signal, aborted if its parent is. */
export function synced(signal: AbortSignal): AbortSignal {
  links.get(signal)?.()();
  return signal;
}

/** Calls `action` on abort, at once if the signal is already aborted. Returns the function that stops listening. */
export function onAbort(signal: AbortSignal | undefined, action: () => void): () => void {
  if (signal !== undefined && synced(signal).aborted) {
    action();
  }
  if (signal === undefined || signal.aborted) {
    return () => undefined;
  }
  const actions = listeners.get(signal) ?? new Set();
  if (actions.size === 0) {
    listeners.set(signal, actions);
    signal.addEventListener("abort", dispatch);
  }
  actions.add(action);
  const unlink = links.get(signal)?.();
  return () => {
    unlink?.();
    if (actions.delete(action) && actions.size === 0) {
      signal.removeEventListener("abort", dispatch);
    }
  };
}

/** Like {@link onAbort}, for the first of several signals. `action` receives its reason. */
export function onAnyAbort(signals: Signals, action: (reason: unknown) => void): () => void {
  const aborted = signals.find((signal) => signal?.aborted);
  const stops = (aborted ? [aborted] : signals).map((signal) => onAbort(signal, () => action(signal?.reason)));
  return () => {
    for (const stop of stops) {
      stop();
    }
  };
}

/** The result of `work`, unless the signal aborts first. */
export function unless<T>(signal: AbortSignal | undefined, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const unlisten = onAbort(signal, () => reject(signal?.reason));
    void work.then(resolve, reject).then(unlisten);
  });
}

function dispatch(this: AbortSignal): void {
  for (const action of listeners.get(this) ?? []) {
    action();
  }
}

/** Web storage that tolerates browsers which block it. */

function entry(area: "sessionStorage" | "localStorage", name: string) {
  // Clusters under different paths of one origin must not receive each other's tokens.
  const key = `holdfast:${new URL(".", location.href).pathname}:${name}`;
  return {
    read(): string | undefined {
      try {
        return window[area].getItem(key) ?? undefined;
      } catch {
        return undefined;
      }
    },
    write(value: string | undefined): void {
      try {
        if (value === undefined) window[area].removeItem(key);
        else window[area].setItem(key, value);
      } catch {
        // The value then lasts until the page is reloaded.
      }
    },
  };
}

export const savedToken = entry("sessionStorage", "token");
export const savedPerson = entry("sessionStorage", "person");
export const savedAttempt = entry("sessionStorage", "attempt");
export const savedLocation = entry("sessionStorage", "location");
export const savedScrub = entry("sessionStorage", "scrub");
export const savedLayout = entry("localStorage", "layout");
export const savedOrder = entry("localStorage", "order");
export const savedTheme = entry("localStorage", "theme");

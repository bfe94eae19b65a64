/** Reads the start of a listing that may be of any length. */
export async function firstItems<T>(listing: AsyncIterable<T>, max: number): Promise<{ items: T[]; hasMore: boolean }> {
  const items: T[] = [];
  for await (const item of listing) {
    if (items.length === max) return { items, hasMore: true };
    items.push(item);
  }
  return { items, hasMore: false };
}

/**
 * Shuffle sharding: each flow is dealt a small hand of queues, always the same, and uses the shortest of
 * them. A flow that fills its hand spoils few others, for two hands are rarely alike.
 *
 * Source: AWS Builders' Library, "Workload isolation using shuffle-sharding";
 * k8s.io/apiserver/pkg/util/shufflesharding.
 */

/** FNV-1a, 32 bits, over UTF-16 units. */
function hash(text: string, seed: number): number {
  let value = (0x811c9dc5 ^ seed) >>> 0
  for (let at = 0; at < text.length; at += 1) value = Math.imul(value ^ text.charCodeAt(at), 0x01000193) >>> 0
  return value
}

/**
 * `handSize` different numbers below `deckSize` that depend on the flow alone; all of them where there are no
 * more.
 */
export function* dealHand(flow: string, deckSize: number, handSize: number): Generator<number> {
  const sorted: number[] = []
  for (let at = 0; at < Math.min(handSize, deckSize); at += 1) {
    // Pick among the remaining cards by skipping those already dealt.
    const pick = hash(flow, at + 1) % (deckSize - at)
    let skipped = 0
    for (const dealt of sorted) if (pick + skipped >= dealt) skipped += 1
    sorted.splice(skipped, 0, pick + skipped)
    yield pick + skipped
  }
}

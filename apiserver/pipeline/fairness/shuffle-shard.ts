/**
 * Shuffle sharding: each flow is dealt a small, fixed hand of queues and uses the shortest. Hands rarely
 * coincide, so a flow that fills its queues affects few others.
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

/** Yields up to `handSize` distinct numbers below `deckSize`, determined only by `flow`. */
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

/**
 * Decides a set that only grows, and to which each element is added once. Every read must include the smaller
 * ones, which fixes the order of the reads. An addition belongs just before the first read that has its
 * element.
 */
import { byCall, isCompleted, shortText, type Timed } from '../../history/model-operation.ts'
import type { ValueKey } from '../../history/values.ts'
import { conflictOf, type Decision } from '../models/model.ts'
import { findReversal } from './real-time.ts'

export interface SetRead extends Timed {
  /** Without repetitions. */
  readonly elements: readonly ValueKey[]
}

export function decideGrowingSet(
  additions: ReadonlyMap<ValueKey, Timed>,
  reads: readonly SetRead[],
): Decision {
  const order: Timed[] = []
  const firstReads = new Map<ValueKey, SetRead>()
  let previous: SetRead | undefined
  for (const read of reads.toSorted((a, b) => a.elements.length - b.elements.length || byCall(a, b))) {
    const added: Timed[] = []
    for (const element of read.elements) {
      if (firstReads.has(element)) continue
      const addition = additions.get(element)
      if (!addition) return conflictOf(`the element ${shortText(element)} had not been added`, [read])
      firstReads.set(element, read)
      added.push(addition)
    }
    if (firstReads.size > read.elements.length)
      return conflictOf('each of two reads has an element that the other lacks', [previous, read])
    for (const addition of added.sort(byCall)) order.push(addition)
    order.push(read)
    previous = read
  }
  const unread = [...additions]
    .filter(([element]) => !firstReads.has(element))
    .map(([, addition]) => addition)
  for (const addition of unread.filter(isCompleted).sort(byCall)) order.push(addition)
  const [earlier, later] = findReversal(order) ?? []
  if (!earlier) return { order }
  if ('elements' in earlier)
    return conflictOf('a read lacks an element that was added before it', [earlier, later])
  if (later && 'elements' in later)
    return conflictOf('an element was read before it was added', [earlier, later])
  const between = order.slice(order.indexOf(earlier)).find((operation) => 'elements' in operation)
  return conflictOf('a read has an element, and lacks one that was added before it', [
    earlier,
    between,
    later,
  ])
}

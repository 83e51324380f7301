/**
 * The completed operations that may be next in an order: those that are not in it yet, and were called before
 * any other such operation returned. Equal times count as concurrent.
 */
import { assert, defined } from '../../../lib/platform/assert.ts'
import { byCall, byReturn } from '../../history/model-operation.ts'
import type { CandidateOperation } from './space.ts'

/** An element of a list that is sorted `byDue`. */
export interface FrontierNode {
  readonly candidate: CandidateOperation
  /** Operations that overlap in time have different lanes. */
  lane: number
  previous: FrontierNode | undefined
  next: FrontierNode | undefined
}

export class Frontier {
  /** The operation that returns first. Undefined when the order is complete. */
  first: FrontierNode | undefined = undefined
  /** How many operations, in the order of their calls, are in the order or in the frontier. */
  called = 0
  readonly #links: readonly FrontierNode[]
  /** A state, `called`, and one bit for each lane that has an operation in the frontier. */
  readonly #key: Int32Array
  #last: FrontierNode | undefined = undefined

  constructor(completed: readonly CandidateOperation[]) {
    this.#links = completed
      .toSorted(byCall)
      .map((candidate) => ({ candidate, lane: 0, previous: undefined, next: undefined }))
    this.#key = new Int32Array(2 + Math.ceil(assignLanes(this.#links) / 32))
    this.#admit()
  }

  /** Identifies `state` together with the set of operations that are in the order. The array is reused. */
  keyWith(state: number): Int32Array {
    this.#key[0] = state
    this.#key[1] = this.called
    return this.#key
  }

  take(link: FrontierNode): void {
    this.#unlink(link)
    if (link.previous === undefined) this.#admit()
  }

  /** Undoes the latest `take`, before which `called` had the given value. */
  putBack(link: FrontierNode, called: number): void {
    while (this.called > called) this.#unlink(defined(this.#links[--this.called], 'an admitted operation'))
    assert((link.previous ? link.previous.next : this.first) === link.next, 'moves are undone in reverse')
    this.#link(link)
  }

  #admit(): void {
    while (this.called < this.#links.length) {
      const link = defined(this.#links[this.called], 'the next call')
      if (this.first && link.candidate.callMs > this.first.candidate.returnMs) return
      let previous = this.#last
      while (previous && byDue(previous.candidate, link.candidate) > 0) previous = previous.previous
      link.previous = previous
      link.next = previous ? previous.next : this.first
      this.#link(link)
      this.called += 1
    }
  }

  #link(link: FrontierNode): void {
    this.#join(link.previous, link)
    this.#join(link, link.next)
    this.#flip(link.lane)
  }

  /** The link remembers its neighbours, as in Knuth's dancing links. */
  #unlink(link: FrontierNode): void {
    this.#join(link.previous, link.next)
    this.#flip(link.lane)
  }

  #join(left: FrontierNode | undefined, right: FrontierNode | undefined): void {
    if (left) left.next = right
    else this.first = right
    if (right) right.previous = left
    else this.#last = left
  }

  #flip(lane: number): void {
    const word = 2 + (lane >> 5)
    this.#key[word] = (this.#key[word] ?? 0) ^ (1 << (lane & 31))
  }
}

/** The order of returns, without ties. */
export function byDue(a: CandidateOperation, b: CandidateOperation): number {
  return a.returnMs - b.returnMs || a.callMs - b.callMs || a.index - b.index
}

/** @param links in the order of their calls @returns the number of lanes */
function assignLanes(links: readonly FrontierNode[]): number {
  const returning = links.toSorted((a, b) => byReturn(b.candidate, a.candidate))
  const free: number[] = []
  let count = 0
  for (const link of links) {
    while ((returning.at(-1)?.candidate.returnMs ?? Infinity) < link.candidate.callMs)
      free.push(defined(returning.pop(), 'a returned operation').lane)
    link.lane = free.pop() ?? count++
  }
  return count
}

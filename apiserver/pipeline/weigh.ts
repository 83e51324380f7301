/**
 * How long work holds the event loop, told before it begins. Where that is too long the request is given up
 * here, with nothing written, and done by the side server (`side-server.ts`).
 */
import type { Representation } from './negotiation.ts'

/**
 * Milliseconds per MiB of JSON on one core of 2.5 GHz, for objects of many small fields (the worst that there
 * is): to decode, check, merge and encode one that is written; to write YAML; to turn objects into tables or
 * protobuf.
 */
const msPerMiB = { write: 400, yaml: 300, convert: 60 } as const

/** What one request may take of the event loop at once, by this estimate. */
const msMax = 25

export type Work = keyof typeof msPerMiB

/** @throws TooMuchHere */
export type Weigh = (work: Work, bytes: number) => void

/** This request would hold the event loop for too long. */
export class TooMuchHere extends Error {
  constructor(work: Work, bytes: number) {
    super(`${work} ${bytes} bytes`)
    this.name = 'TooMuchHere'
  }
}

export const weigh: Weigh = (work, bytes) => {
  if ((bytes / 2 ** 20) * msPerMiB[work] > msMax) throw new TooMuchHere(work, bytes)
}

/** Weighs an answer that is made of stored objects. Plain JSON is copied as it is stored. */
export function weighAnswer(
  request: { readonly weigh?: Weigh | undefined },
  { as, mediaType }: Representation,
  bytes: number,
): void {
  if (as === 'none' && mediaType === 'application/json') return
  request.weigh?.(mediaType === 'application/yaml' ? 'yaml' : 'convert', bytes)
}

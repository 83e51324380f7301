/**
 * How long work holds the event loop, told before it begins. Where that is too long the request is given up
 * here, with nothing written, and done by the side server (`side-server.ts`).
 */
import type { CostListener } from '../../api/kind.ts'
import { isJson } from '../../api/meta/codec.ts'
import { aliasesMax } from '../../api/meta/yaml.ts'
import type { Representation } from './negotiation.ts'

/**
 * Milliseconds per 2^20 units on one core of 2.5 GHz, for objects of many small fields (the worst that there
 * is). The unit is a byte, and for CEL a unit of its cost.
 */
const msPerMebi = {
  /** Decode, check, merge and encode an object that is written. */
  write: 400,
  readYaml: 2_500,
  writeYaml: 300,
  /** Turn objects into tables or protobuf. */
  convert: 60,
  cel: 400,
} as const

/** What one request may take of the event loop at once, by this estimate. */
const msMax = 25

export type Work = keyof typeof msPerMebi

/** @throws OffloadRequired */
export type Weigh = (work: Work, units: number) => void

/** This request would hold the event loop for too long. */
export class OffloadRequired extends Error {
  constructor(work: Work, units: number) {
    super(`${work} ${units}`)
    this.name = 'OffloadRequired'
  }
}

export const weigh: Weigh = (work, units) => {
  if ((units / 2 ** 20) * msPerMebi[work] > msMax) throw new OffloadRequired(work, units)
}

/** Weighs an answer that is made of stored objects. Plain JSON is copied as it is stored. */
export function weighAnswer(
  request: { readonly weigh?: Weigh | undefined },
  { as, mediaType }: Representation,
  bytes: number,
): void {
  if (as === 'none' && mediaType === 'application/json') return
  request.weigh?.(mediaType === 'application/yaml' ? 'writeYaml' : 'convert', bytes)
}

/**
 * Weighs a request's body. What kubectl sends as YAML is JSON, and is read as that. @throws OffloadRequired
 */
export function weighBody(body: Uint8Array, contentType = ''): void {
  weigh('write', body.length)
  if (!/yaml/i.test(contentType) || isJson(body)) return
  weigh('readYaml', body.length)
  const mayHaveAnchors = /(^|[\s[{,:])&\S/.test(Buffer.from(body).toString('latin1'))
  if (mayHaveAnchors) weigh('write', body.length * aliasesMax)
}

/** Weighs CEL while it runs: its size does not tell how long it takes. */
export function costListener(scale: Weigh | undefined): CostListener | undefined {
  if (scale === undefined) return undefined
  let spent = 0
  return (cost) => {
    spent += cost
    scale('cel', spent)
  }
}

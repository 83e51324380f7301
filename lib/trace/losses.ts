/** Groups lost writes by client and period. */
import type { TracedCall, TimeSpan } from './trace.ts'
import { byNaturalOrder, counted, moment } from './wording.ts'

export interface Loss extends TimeSpan {
  readonly client: string
  /** The ids of the lost writes. */
  readonly calls: readonly number[]
  /** All writes that were acknowledged to the client in this period. */
  readonly acknowledged: number
}

/** A period of losses ends at a write that has survived, unless another loss follows within this time. */
const pauseMs = 1_000

/** By client, and then by time. */
export function lossesOf(calls: readonly TracedCall[], lost: readonly number[] = []): readonly Loss[] {
  const missing = new Set(lost)
  const losses: (Loss & { calls: number[]; endMs: number; acknowledged: number })[] = []
  const latest = new Map<string, { readonly loss: (typeof losses)[number]; survivors: number }>()
  for (const [id, { client, callMs, returnMs = callMs, outcome, isWrite }] of calls.entries()) {
    if (outcome !== 'ok' || !isWrite) continue
    const own = latest.get(client)
    if (!missing.has(id)) {
      if (own) own.survivors += 1
    } else if (own && (own.survivors === 0 || callMs - own.loss.endMs < pauseMs)) {
      own.loss.calls.push(id)
      own.loss.endMs = Math.max(own.loss.endMs, returnMs)
      own.loss.acknowledged += own.survivors + 1
      own.survivors = 0
    } else {
      const loss = { client, calls: [id], acknowledged: 1, startMs: returnMs, endMs: returnMs }
      losses.push(loss)
      latest.set(client, { loss, survivors: 0 })
    }
  }
  return losses.sort((a, b) => byNaturalOrder(a.client, b.client))
}

export function describeLoss({ client, calls, acknowledged, startMs, endMs }: Loss): string {
  return `${client} lost ${calls.length.toLocaleString('en')} of ${counted(acknowledged, 'write')} acknowledged from ${moment(startMs, 1)} to ${moment(endMs, 1)}`
}

/** Canonical text for requests and responses, so that they can be compared and then shown whole. */
import type { KeyValue, OperationResult, TxnResponse, KeyEvent } from '../client/index.ts'
import { binaryTextOf } from './key-space.ts'

export function showRequest(request: unknown): string {
  return JSON.stringify(request, (_key, value: unknown) =>
    value instanceof Uint8Array ? binaryTextOf(value) : value,
  )
}

export function showResponse({ revision, succeeded, results }: TxnResponse): string {
  return `${showResult({ type: 'txn', succeeded, results })} at revision ${revision}`
}

export function showResult(result: OperationResult): string {
  switch (result.type) {
    case 'put':
      return `put ${showKeyValues(result.prevKv ? [result.prevKv] : [])}`
    case 'delete':
      return `deleted ${result.deleted} ${showKeyValues(result.prevKvs)}`
    case 'range':
      return `read ${showKeyValues(result.kvs)} of ${result.count}${result.more ? ' with more' : ''} at ${result.revision}`
    case 'txn':
      return `${result.succeeded ? 'succeeded' : 'failed'} {${result.results.map(showResult).join('; ')}}`
  }
}

export function showEvent({ type, kv, prevKv }: KeyEvent): string {
  return `${type} ${showKeyValue(kv)}${prevKv ? ` after ${showKeyValue(prevKv)}` : ''}`
}

export function showKeyValues(kvs: readonly KeyValue[]): string {
  return `[${kvs.map(showKeyValue).join(', ')}]`
}

function showKeyValue({ key, value, modRevision, createRevision, version, lease }: KeyValue): string {
  return `${binaryTextOf(key)}=${binaryTextOf(value)}@${modRevision} (version ${version}, created at ${createRevision}${lease ? `, lease ${lease}` : ''})`
}

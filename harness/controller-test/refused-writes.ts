/**
 * Finds the writes that the apiserver refused in a fault-free run, and that the controller never repeated
 * successfully.
 */
import type { ClientRequest } from '../../cluster/library/clients/types.ts'
import { isWrite } from './report-text.ts'
import type { TraceEntry } from './types.ts'

/** Controllers expect NotFound, Conflict, Gone and TooManyRequests, and rely on them. */
const expectedStatuses = [404, 409, 410, 429]

/**
 * By the name of a step, its refused writes, each once. A refusal is left out if the same object was written
 * successfully later in that step, as when a controller replaces an object whose field is immutable.
 * `ignoredKinds` are the user's `ignore` rules.
 */
export function refusedWritesIn(
  trace: readonly TraceEntry[],
  ignoredKinds: readonly string[],
): ReadonlyMap<string, readonly ClientRequest[]> {
  const byStep = new Map<string, Map<string, ClientRequest>>()
  let refused = new Map<string, ClientRequest>()
  for (const entry of trace) {
    if (entry.type === 'step') {
      refused = new Map()
      byStep.set(entry.text, refused)
    }
    if (entry.type !== 'request' || !isWrite(entry) || entry.request.url.includes('dryRun=')) continue
    const { request } = entry
    const key = `${request.resource} ${request.name}`
    if (isRefusal(request) && !ignoredKinds.some((kind) => isOfKind(request, kind))) {
      refused.set(key, request)
    } else if (request.status >= 200 && request.status < 300) {
      refused.delete(key)
      // The response to a refused creation need not name the object.
      if (request.verb === 'create') refused.delete(`${request.resource} `)
    }
  }
  return new Map([...byStep].map(([step, writes]) => [step, [...writes.values()]]))
}

function isRefusal({ status, error = '' }: ClientRequest): boolean {
  // A controller cannot know in time that a namespace or a definition is being deleted.
  const isLate = /being terminated|is terminating/.test(error)
  return status >= 400 && status < 500 && !expectedStatuses.includes(status) && !isLate
}

/**
 * Whether the request's resource is the plural of `kind`. A plural may change the last letter of its kind, as
 * in `networkpolicies`.
 */
function isOfKind({ resource }: ClientRequest, kind: string): boolean {
  const stem = kind.toLowerCase().slice(0, -1)
  return resource.startsWith(stem) && /^.{1,3}(\/|$)/.test(resource.slice(stem.length))
}

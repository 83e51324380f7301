/**
 * Estimates a request's work: one unit, or one per hundred objects for a list and for a watch with initial
 * events.
 * Source: k8s.io/apiserver/pkg/util/flowcontrol/request/list_work_estimator.go.
 */
import { isTrue, type RequestInfo } from '../request-info.ts'

const objectsPerSeat = 100
const bodyBytesPerCost = 8 * 1024
const seatsMax = 10
/** The largest fraction of a level's nominal seats that one request takes. */
const levelShareMax = 0.15
/**
 * Matches a field selector for the pods of one node. Such a list is cheap, because the watch cache indexes
 * pods by node.
 */
const oneNodeSelector = /(?:^|,)spec\.nodeName==?[^,=]/

/**
 * Returns the number of seats that a request takes. `objects` is the number of stored objects of the
 * resource, if known.
 */
export function seatsOf(
  info: RequestInfo,
  objects: number | undefined,
  level: { readonly nominalSeats: number },
): number {
  return Math.max(1, Math.min(Math.ceil(level.nominalSeats * levelShareMax), costOf(info, objects, 0)))
}

/** The request's cost for the pacer. */
export function costOf(info: RequestInfo, objects: number | undefined, bodyBytes: number): number {
  const reading = Math.min(seatsMax, Math.ceil(objectsToRead(info, objects ?? 0) / objectsPerSeat))
  return Math.max(1, reading) + Math.floor(bodyBytes / bodyBytesPerCost)
}

function objectsToRead({ verb, name, query }: RequestInfo, stored: number): number {
  if (name !== '' || oneNodeSelector.test(query.get('fieldSelector') ?? '')) return 1
  if (verb === 'watch') return startsWithAll(query) ? stored : 1
  if (verb !== 'list') return 1
  const limit = Number(query.get('limit') ?? '')
  const page = limit > 0 ? Math.min(limit, stored) : stored
  const isFromStore = query.has('continue') || query.get('resourceVersionMatch') === 'Exact'
  if (!isFromStore) return stored
  return query.has('labelSelector') || query.has('fieldSelector') ? stored + page : 2 * page
}

function startsWithAll(query: URLSearchParams): boolean {
  const version = query.get('resourceVersion') ?? ''
  return version === '' || version === '0' || isTrue(query.get('sendInitialEvents'))
}

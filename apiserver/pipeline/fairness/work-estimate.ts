/**
 * How many seats a request takes: one, and a list or a watch that begins with all objects one per hundred
 * objects that it must look at. Pure. Source:
 * k8s.io/apiserver/pkg/util/flowcontrol/request/list_work_estimator.go.
 */
import { isTrue, type RequestInfo } from '../request-info.ts'

const objectsPerSeat = 100
/** No request takes more than this, … */
const seatsMax = 10
/** … nor more than this part of its level's own seats. */
const levelShareMax = 0.15

/** `objects`: how many of the resource are stored; undefined where that is not known. */
export function seatsOf(
  info: RequestInfo,
  objects: number | undefined,
  level: { readonly nominalSeats: number },
): number {
  const most = Math.max(1, Math.min(seatsMax, Math.ceil(level.nominalSeats * levelShareMax)))
  return Math.max(1, Math.min(most, Math.ceil(objectsToRead(info, objects ?? 0) / objectsPerSeat)))
}

function objectsToRead({ verb, name, query }: RequestInfo, stored: number): number {
  if (name !== '') return 1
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

/**
 * Parses `?timeout=32s`, which can shorten the server's request timeout but not extend it. Source:
 * k8s.io/apiserver/pkg/endpoints/filters/request_deadline.go.
 */
import { badRequest } from '../../lib/api/meta/status.ts'
import { parseDuration } from '../../lib/api/meta/time.ts'

/** @throws ApiError 400 for an invalid duration */
export function requestTimeoutMs(query: URLSearchParams, maximumMs: number): number {
  const text = query.get('timeout') ?? ''
  if (text === '') return maximumMs
  const wanted = parseDuration(text)
  if (wanted === undefined)
    throw badRequest(
      `invalid timeout specified in the request URL - time: invalid duration ${JSON.stringify(text)}`,
    )
  return wanted > 0 ? Math.min(wanted, maximumMs) : maximumMs
}

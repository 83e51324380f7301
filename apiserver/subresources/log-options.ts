/** Parses and validates PodLogOptions. Source: pkg/apis/core/validation, ValidatePodLogOptions. */
import type { FieldError } from '../../lib/api/meta/field-error.ts'
import { forbiddenField, invalidValue, notSupported } from '../../lib/api/meta/field-error.ts'
import { badRequest, invalid } from '../../lib/api/meta/status.ts'
import { parseTime } from '../../lib/platform/clock.ts'
import { isTrue } from '../pipeline/request-info.ts'

const booleans = ['follow', 'previous', 'timestamps']
/** The minimum of each numeric option. */
const numbers = { tailLines: 0, limitBytes: 1, sinceSeconds: 1 } as const
const streams = ['All', 'Stderr', 'Stdout']

/**
 * Returns the query to send to the kubelet.
 * @throws ApiError 400 for a malformed number or time, 422 for an invalid value
 */
export function logOptions(query: URLSearchParams, podName: string): URLSearchParams {
  const options = new URLSearchParams()
  for (const name of booleans) if (isTrue(query.get(name))) options.set(name, 'true')
  const problems: FieldError[] = []
  for (const [name, least] of Object.entries(numbers)) {
    const text = query.get(name) ?? ''
    if (text === '') continue
    if (!/^[+-]?\d{1,18}$/.test(text))
      throw badRequest(`strconv.ParseInt: parsing ${JSON.stringify(text)}: invalid syntax in ${name}`)
    const detail = least === 0 ? 'must be greater than or equal to 0' : 'must be greater than 0'
    if (Number(text) < least) problems.push(invalidValue(name, Number(text), detail))
    options.set(name, String(Number(text)))
  }
  const sinceTime = query.get('sinceTime') ?? ''
  if (sinceTime !== '') {
    if (parseTime(sinceTime) === undefined)
      throw badRequest(
        `parsing time ${JSON.stringify(sinceTime)} as "2006-01-02T15:04:05Z07:00" of sinceTime`,
      )
    options.set('sinceTime', sinceTime)
  }
  if (options.has('sinceSeconds') && options.has('sinceTime'))
    problems.push(forbiddenField('', 'at most one of `sinceTime` or `sinceSeconds` may be specified'))
  const stream = query.get('stream') ?? ''
  if (stream !== '') {
    if (!streams.includes(stream)) problems.push(notSupported('stream', stream, streams))
    options.set('stream', stream)
  }
  if (problems.length > 0) throw invalid({ group: '', resource: 'PodLogOptions' }, podName, problems)
  return options
}

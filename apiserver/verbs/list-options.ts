/**
 * Parses and validates the query parameters of a list or watch.
 * Source: k8s.io/apimachinery pkg/apis/meta/internalversion/validation.
 */
import {
  type FieldSelector,
  fieldSelectorProblem,
  fieldText,
  matchesFields,
  parseFieldSelector,
  requiredValue,
} from '../../lib/api/meta/field-selector.ts'
import type { FieldError } from '../../lib/api/meta/field-error.ts'
import {
  isEverything,
  matchesLabels,
  parseLabelSelector,
  type Selector,
} from '../../lib/api/meta/selector.ts'
import { badRequest, invalid } from '../../lib/api/meta/status.ts'
import type { Kind } from '../../lib/api/kind.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { isTrue } from '../pipeline/request-info.ts'
import { fromStorage } from '../registry/conversion.ts'
import { collectionPrefix, storageKeyOf } from '../storage/keys.ts'
import type { StoredObject } from '../storage/stored-object.ts'

const limitMax = 2 ** 31 - 1
/** 24 days, the longest delay that a timer supports. */
const timeoutSecondsMax = 24 * 86_400

export interface ListParameters {
  readonly limit: number
  readonly continueToken: string
  /** '' when absent. */
  readonly resourceVersion: string
  readonly match: '' | 'Exact' | 'NotOlderThan'
  /** `resourceVersionMatch=CatchUp`, which is Skedia's own; see `watch.ts`. */
  readonly catchesUp: boolean
  readonly timeoutSeconds: number | undefined
  readonly allowBookmarks: boolean
  readonly sendInitialEvents: boolean | undefined
}

/** @throws ApiError 400 or 422 */
export function parseListOptions(query: URLSearchParams, isWatch: boolean): ListParameters {
  const initial = query.get('sendInitialEvents')
  const match = query.get('resourceVersionMatch') ?? ''
  const catchesUp = isWatch && match === 'CatchUp' && Number(query.get('resourceVersion')) > 0
  const options: ListParameters = {
    limit: parseCount(query, 'limit', limitMax) ?? 0,
    continueToken: query.get('continue') ?? '',
    resourceVersion: query.get('resourceVersion') ?? '',
    match: catchesUp ? '' : parseMatch(match),
    catchesUp,
    timeoutSeconds: parseCount(query, 'timeoutSeconds', timeoutSecondsMax),
    allowBookmarks: isTrue(query.get('allowWatchBookmarks')),
    sendInitialEvents: initial === null ? undefined : isTrue(initial),
  }
  const problems = isWatch ? watchProblems(options) : listProblems(options)
  if (problems.length > 0) throw invalid({ group: 'meta.k8s.io', resource: 'ListOptions' }, '', problems)
  parseRevision(options.resourceVersion)
  return options
}

/** Parses a resourceVersion. Returns undefined for ''. @throws ApiError 400 */
export function parseRevision(text: string): number | undefined {
  if (text === '') return undefined
  if (!/^\d{1,15}$/.test(text))
    throw badRequest(`invalid resource version ${JSON.stringify(text)}: must be a decimal number`)
  return Number(text)
}

function parseCount(query: URLSearchParams, name: string, max: number): number | undefined {
  const text = query.get(name)
  if (text === null || text === '') return undefined
  if (!/^[+-]?\d{1,19}$/.test(text) || BigInt.asIntN(64, BigInt(text)) !== BigInt(text))
    throw badRequest(`strconv.ParseInt: parsing ${JSON.stringify(text)}: invalid syntax in ${name}`)
  return Math.min(max, Math.max(0, Number(text)))
}

function parseMatch(text: string): ListParameters['match'] {
  if (text === '' || text === 'Exact' || text === 'NotOlderThan') return text
  throw invalid({ group: 'meta.k8s.io', resource: 'ListOptions' }, '', [
    {
      type: 'FieldValueNotSupported',
      field: 'resourceVersionMatch',
      message: `Unsupported value: ${JSON.stringify(text)}: supported values: "Exact", "NotOlderThan", ""`,
    },
  ])
}

/** For a server without the WatchList gate. Clients fall back to a list and a watch. @throws ApiError 422 */
export function refuseInitialEvents({ sendInitialEvents }: ListParameters): void {
  if (sendInitialEvents === undefined) return
  const message = 'sendInitialEvents is forbidden for watch unless the WatchList feature gate is enabled'
  throw invalid({ group: 'meta.k8s.io', resource: 'ListOptions' }, '', [
    problem('sendInitialEvents', message),
  ])
}

function problem(field: string, message: string): FieldError {
  return { type: 'FieldValueForbidden', field, message: `Forbidden: ${message}` }
}

function listProblems(options: ListParameters): readonly FieldError[] {
  const problems: FieldError[] = []
  if (options.sendInitialEvents !== undefined)
    problems.push(problem('sendInitialEvents', 'sendInitialEvents is forbidden for list'))
  if (options.match === '') return problems
  if (options.resourceVersion === '')
    problems.push(
      problem('resourceVersionMatch', 'resourceVersionMatch is forbidden unless resourceVersion is provided'),
    )
  if (options.continueToken !== '')
    problems.push(
      problem('resourceVersionMatch', 'resourceVersionMatch is forbidden when continue is provided'),
    )
  if (options.match === 'Exact' && options.resourceVersion === '0')
    problems.push(
      problem('resourceVersionMatch', 'resourceVersionMatch "Exact" is forbidden for resourceVersion "0"'),
    )
  return problems
}

function watchProblems(options: ListParameters): readonly FieldError[] {
  if (options.sendInitialEvents === undefined) {
    return options.match === ''
      ? []
      : [
          problem(
            'resourceVersionMatch',
            'resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided',
          ),
        ]
  }
  return options.match === 'NotOlderThan'
    ? []
    : [
        problem(
          'resourceVersionMatch',
          'sendInitialEvents requires setting resourceVersionMatch to NotOlderThan',
        ),
      ]
}

/** The objects that a request selects. */
export interface ListSelection {
  /** The storage key prefix, narrowed further if the selector specifies a name. */
  readonly prefix: string
  /** Set if only the object with this storage key can match. */
  readonly key?: string | undefined
  /** Set if only the pods on this node match. */
  readonly nodeName?: string | undefined
  readonly isEverything: boolean
  readonly matches: (object: StoredObject) => boolean
}

/** @throws ApiError 400 if a selector is malformed or unsupported for the kind */
export function parseSelection(kind: Kind, namespace: string, query: URLSearchParams): ListSelection {
  const labels = readSelector('labelSelector', query, parseLabelSelector)
  const fields = readSelector('fieldSelector', query, parseFieldSelector)
  const unsupported = fieldSelectorProblem(kind, fields)
  if (unsupported !== undefined) throw badRequest(unsupported)
  const name = requiredValue(fields, 'metadata.name')
  const isNarrow = name !== undefined && name !== '' && (!kind.namespaced || namespace !== '')
  const key = isNarrow ? storageKeyOf(kind, namespace, name) : undefined
  return {
    prefix: key ?? collectionPrefix(kind, namespace),
    key,
    nodeName: kind.storagePath === 'pods' ? requiredValue(fields, 'spec.nodeName') : undefined,
    isEverything: isEverything(labels) && fields.length === 0,
    matches: matcher(kind, labels, fields),
  }
}

function readSelector<T>(name: string, query: URLSearchParams, parse: (text: string) => T): T {
  const text = query.get(name) ?? ''
  try {
    return parse(text)
  } catch (error) {
    throw badRequest(`unable to find selector ${JSON.stringify(text)} given as ${name}: ${messageOf(error)}`)
  }
}

function matcher(kind: Kind, labels: Selector, fields: FieldSelector): (object: StoredObject) => boolean {
  if (isEverything(labels) && fields.length === 0) return () => true
  return (stored) => {
    const object = fromStorage(kind, stored)
    return (
      matchesLabels(labels, object.metadata.labels) &&
      matchesFields(fields, (field) => fieldText(kind, object, field))
    )
  }
}

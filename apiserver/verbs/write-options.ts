/** Parses DeleteOptions and the write parameters dryRun, fieldManager, fieldValidation and force. */
import type { FieldValidation } from '../../lib/api/meta/codec.ts'
import { decode, mediaTypeOf } from '../../lib/api/meta/codec.ts'
import { checkEnum, checkLength, collect, type FieldErrors } from '../../lib/api/meta/field-checks.ts'
import { forbiddenField, invalidValue, required } from '../../lib/api/meta/field-error.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import { badRequest, invalid } from '../../lib/api/meta/status.ts'
import type { HttpRequest } from '../../lib/platform/network.ts'
import { isTrue, type RequestInfo } from '../pipeline/request-info.ts'
import type { DeletionOptions, Propagation } from '../registry/deletion.ts'

export const applyPatchType = 'application/apply-patch+yaml'

const managerLengthMax = 128
const fieldValidations = ['Ignore', 'Strict', 'Warn'] as const
const policies = ['Foreground', 'Background', 'Orphan'] as const
const optionsKinds: Readonly<Record<string, string>> = {
  create: 'CreateOptions',
  update: 'UpdateOptions',
  patch: 'PatchOptions',
}

export interface WriteParameters {
  readonly dryRun: boolean
  readonly fieldManager: string
  readonly fieldValidation: FieldValidation
  readonly force: boolean
  /** Whether the request is a server-side apply. */
  readonly isApply: boolean
}

/** @throws ApiError 422 */
export function parseWriteOptions(
  { verb, query }: RequestInfo,
  headers: HttpRequest['headers'],
): WriteParameters {
  const manager = query.get('fieldManager') ?? ''
  const validation = query.get('fieldValidation') || undefined
  const dryRun = query.getAll('dryRun')
  const isApply = verb === 'patch' && mediaTypeOf(headers['content-type'] ?? '') === applyPatchType
  refuse(
    optionsKinds[verb] ?? 'DeleteOptions',
    collect(
      checkLength('fieldManager', manager, managerLengthMax),
      /\p{C}/u.test(manager) && invalidValue('fieldManager', manager, 'must consist of printable characters'),
      isApply && manager === '' && required('fieldManager', 'is required for apply patch'),
      verb === 'patch' &&
        !isApply &&
        query.has('force') &&
        forbiddenField('force', 'may not be specified for non-apply patch'),
      checkEnum('fieldValidation', validation, fieldValidations),
      dryRunProblems(dryRun),
    ),
  )
  return {
    dryRun: dryRun.includes('All'),
    fieldManager: manager || managerOfAgent(headers['user-agent']),
    fieldValidation: fieldValidations.find((known) => known === validation) ?? 'Warn',
    force: isTrue(query.get('force')),
    isApply,
  }
}

function refuse(kind: string, problems: FieldErrors): void {
  if (problems.length > 0) throw invalid({ group: 'meta.k8s.io', resource: kind }, '', problems)
}

function dryRunProblems(values: readonly string[]): FieldErrors {
  return values.flatMap((value) => checkEnum('dryRun', value || undefined, ['All']))
}

/** Derives the default field manager from the User-Agent: `kubectl/v1.33.0 (linux/amd64)` gives `kubectl`. */
function managerOfAgent(userAgent: string | undefined): string {
  const agent = (userAgent ?? '').split('/')[0] ?? ''
  return agent === '' ? 'unknown' : agent.slice(0, managerLengthMax)
}

/** Reads DeleteOptions from the body, or from the query if there is no body. @throws ApiError 400, 422 */
export function parseDeleteOptions(
  body: Uint8Array,
  contentType: string,
  query: URLSearchParams,
): {
  readonly options: DeletionOptions
  readonly dryRun: boolean
  readonly orphanDependents: boolean | undefined
} {
  const given: unknown =
    body.length === 0
      ? {}
      : decode(body, contentType, { group: 'meta.k8s.io', version: 'v1', kind: 'DeleteOptions' }).object
  const read = (from: unknown, name: string): unknown => fieldOf(from, name) ?? query.get(name) ?? undefined
  const policy = textOf(read(given, 'propagationPolicy'))
  const orphan = read(given, 'orphanDependents')
  const orphanDependents = orphan === undefined ? undefined : isTrue(String(orphan))
  const preconditions = fieldOf(given, 'preconditions')
  const bodyDryRun = fieldOf(given, 'dryRun')
  const dryRun = Array.isArray(bodyDryRun) ? bodyDryRun.map(String) : query.getAll('dryRun')
  refuse(
    'DeleteOptions',
    collect(
      checkEnum('propagationPolicy', policy, policies),
      policy !== undefined &&
        orphan !== undefined &&
        invalidValue(
          'propagationPolicy',
          policy,
          'orphanDependents and propagationPolicy cannot be both set',
        ),
      dryRunProblems(dryRun),
    ),
  )
  return {
    dryRun: dryRun.includes('All'),
    orphanDependents,
    options: {
      gracePeriodSeconds: graceOf(read(given, 'gracePeriodSeconds')),
      propagationPolicy: policyOf(policy, orphanDependents),
      preconditions: {
        uid: textOf(read(preconditions, 'uid')),
        resourceVersion: textOf(fieldOf(preconditions, 'resourceVersion')),
      },
    },
  }
}

function graceOf(value: unknown): number | undefined {
  if (value === undefined || value === null || value === '') return undefined
  const seconds = Number(value)
  if (!Number.isSafeInteger(seconds))
    throw badRequest(`gracePeriodSeconds must be a whole number of seconds, found ${JSON.stringify(value)}`)
  return seconds
}

function policyOf(
  policy: string | undefined,
  orphanDependents: boolean | undefined,
): Propagation | undefined {
  if (orphanDependents !== undefined) return orphanDependents ? 'Orphan' : 'Background'
  return policies.find((known) => known === policy)
}

function textOf(value: unknown): string | undefined {
  return typeof value === 'string' && value !== '' ? value : undefined
}

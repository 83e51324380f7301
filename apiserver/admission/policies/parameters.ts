/**
 * Resolves a policy binding's `paramRef`, by name or label selector, to objects of any served kind.
 *
 * Source: k8s.io/apiserver pkg/admission/plugin/policy/generic/policy_dispatcher.go (CollectParams).
 */
import type { Kind, KubeObject } from '../../../lib/api/kind.ts'
import { labelSelectorFrom, matchesLabels } from '../../../lib/api/meta/selector.ts'
import type { ParamKind, ParamRef } from '../../../lib/api/types.ts'
import type { KindRegistry } from '../../kind-registry.ts'
import { fromStorage, prepare, readStored } from '../../registry/conversion.ts'
import { collectionPrefix, storageKeyOf } from '../../storage/keys.ts'
import type { Lookup } from '../lookup.ts'

const loadWaitMs = 1_000

/** A binding's parameters could not be resolved. The messages match upstream. */
export class ParameterError extends Error {
  /** True if the denial is intended: the binding denies every namespace that has no parameters. */
  readonly isDecision: boolean

  constructor(message: string, isDecision: boolean = false) {
    super(message)
    this.isDecision = isDecision
    this.name = 'ParameterError'
  }
}

export interface ParameterRequest {
  readonly paramKind: ParamKind | undefined
  readonly paramRef: ParamRef | undefined
  /** The request's namespace, or '' for cluster-scoped objects. */
  readonly namespace: string
}

function kindOf(kinds: KindRegistry, { apiVersion = '', kind = '' }: ParamKind): Kind {
  const [group = '', version = ''] = apiVersion.includes('/') ? apiVersion.split('/', 2) : ['', apiVersion]
  const found = kinds.findByGvk(group, version, kind)
  if (found !== undefined) return found
  throw new ParameterError(`failed to find resource referenced by paramKind: '${apiVersion}, Kind=${kind}'`)
}

function namespaceOf(kind: Kind, paramRef: ParamRef, requested: string): string {
  const named = paramRef.namespace ?? ''
  if (!kind.namespaced) {
    if (named === '') return ''
    throw new ParameterError('paramRef.namespace must not be provided for a cluster-scoped `paramKind`')
  }
  if (named !== '' || requested !== '') return named === '' ? requested : named
  throw new ParameterError(
    'cannot use namespaced paramRef in policy binding that matches cluster-scoped resources',
  )
}

async function find(
  lookup: Lookup,
  kind: Kind,
  namespace: string,
  paramRef: ParamRef,
): Promise<readonly KubeObject[]> {
  const cacher = await lookup.cachers.stale(kind, loadWaitMs)
  const { name = '', selector } = paramRef
  if (name !== '') {
    const key = storageKeyOf(kind, namespace, name)
    // A recently created object may not be cached yet.
    const stored = cacher.get(key) ?? (await lookup.storage.get(key))
    return stored === undefined ? [] : [await readStored(kind, stored)]
  }
  const labels = labelSelectorFrom(selector)
  const all = cacher.list(collectionPrefix(kind, namespace))
  await prepare(kind, all)
  return all
    .map((stored) => fromStorage(kind, stored))
    .filter((object) => matchesLabels(labels, object.metadata.labels ?? {}))
}

/**
 * Returns one entry per evaluation: `[undefined]` for a policy without parameters, and an empty list if the
 * binding should be skipped.
 * @throws ParameterError
 */
export async function collectParameters(
  parts: Lookup & { readonly kinds: KindRegistry },
  { paramKind, paramRef, namespace }: ParameterRequest,
): Promise<readonly (KubeObject | undefined)[]> {
  if (paramKind === undefined || paramRef === undefined) return [undefined]
  const kind = kindOf(parts.kinds, paramKind)
  const found = await find(parts, kind, namespaceOf(kind, paramRef, namespace), paramRef)
  if (found.length === 0 && paramRef.parameterNotFoundAction === 'Deny') {
    throw new ParameterError(
      'no params found for policy binding with `Deny` parameterNotFoundAction',
      kind.namespaced && !paramRef.namespace,
    )
  }
  return found
}

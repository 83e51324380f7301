/**
 * POST pods/{name}/eviction deletes a pod if its PodDisruptionBudget allows it. `disruptionsAllowed` is
 * decremented by compare-and-swap before the deletion, so concurrent evictions cannot exceed the budget.
 * Source: k8s.io/kubernetes pkg/registry/core/pod/storage/eviction.go.
 */
import { isPodReady, isPodTerminal, isPodTerminating } from '../../lib/api/core/pod-conditions.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { decode } from '../../lib/api/meta/codec.ts'
import { findCondition, setCondition } from '../../lib/api/meta/conditions.ts'
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import { labelSelectorFrom, matchesLabels } from '../../lib/api/meta/selector.ts'
import {
  internalError,
  isConflict,
  isNotFound,
  methodNotSupported,
  notFound,
  success,
  tooManyRequests,
} from '../../lib/api/meta/status.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Named, Persisted, Pod, PodDisruptionBudget } from '../../lib/api/persisted.ts'
import { podDisruptionBudgets } from '../../lib/api/policy/pod-disruption-budget.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import type { PodCondition } from '../../lib/api/types.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import { readBody } from '../pipeline/read-body.ts'
import { checkPreconditions, type DeletionOptions, deleteObject } from '../registry/deletion.ts'
import type { WriteScope } from '../registry/scope.ts'
import { updateObject } from '../registry/update.ts'
import { collectionPrefix, storageKeyOf } from '../storage/keys.ts'
import { encodedResponse } from '../verbs/encode.ts'
import { encodeContext, type ResourceExchange } from '../verbs/resource-exchange.ts'
import { admitted } from './admitted.ts'
import { parseDeleteOptions } from '../verbs/write-options.ts'
import { checkNameAndNamespace, writeCall } from '../verbs/write-scope.ts'

const encoder = new TextEncoder()
const retrySeconds = 10
const conflictsMax = 30

/** @throws ApiError 400, 404, 405, 409, 429 */
export async function serveEviction(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const { kind, info, http } = request
  if (info.verb !== 'create') throw methodNotSupported(kind, info.verb)
  const context = encodeContext(parts, request)
  const body = await readBody(http.body)
  const expected = { group: 'policy', version: 'v1', kind: 'Eviction' }
  const sent = decode(body, http.headers['content-type'] ?? '', expected).object
  checkNameAndNamespace(request, sent)
  const { scope } = writeCall(request, 'eviction')
  const dryRun = deletionOf(request, sent).dryRun || scope.dryRun
  const eviction = await admitted(parts, request, { object: sent, dryRun })
  const { options } = deletionOf(request, eviction)
  await evict(parts, request, { scope: { ...scope, dryRun, isAdmitted: true }, options })
  return encodedResponse({ ...context.representation, as: 'none' }, 201, { ...success(), code: 201 })
}

/**
 * An unready pod may be evicted without consuming its budget. It could become ready meanwhile, so only the
 * version that was examined is deleted.
 */
async function evict(
  parts: Parts,
  request: ResourceExchange,
  { scope, options }: { readonly scope: WriteScope; readonly options: DeletionOptions },
): Promise<void> {
  const { kind, info } = request
  let { preconditions } = options
  for (let race = 1; ; race += 1) {
    const stored = await parts.storage.get(storageKeyOf(kind, info.namespace, info.name))
    if (!stored) throw notFound(kind, info.name)
    const pod = stored.object()
    const { uid, resourceVersion } = pod.metadata
    checkPreconditions(kind, info.name, pod, { ...options, preconditions })
    preconditions = { ...preconditions, uid }
    const isSpared = await spendBudgets(parts, request, pod, scope.dryRun)
    const examined = { ...options, preconditions: isSpared ? { uid, resourceVersion } : preconditions }
    try {
      const { object } = await updateObject(parts.registry, { ...scope, subresource: 'status' }, info.name, {
        apply: (current) => {
          checkPreconditions(kind, info.name, current, examined)
          return withDisruptionTarget(asKind('Pod', current), formatTime(parts.platform.clock.wallMs()))
        },
      })
      // Adding the condition has changed the resourceVersion.
      const marked = { uid, resourceVersion: isSpared ? object.metadata.resourceVersion : undefined }
      await deleteObject(parts.registry, { ...scope, subresource: '' }, info.name, {
        ...options,
        preconditions: marked,
      })
      return
    } catch (error) {
      if (!isSpared || !isConflict(error) || race >= conflictsMax) throw error
      sometimes('eviction: an unready pod changes while it is being evicted')
    }
  }
}

/** Adds the DisruptionTarget condition, which lets a Job's pod failure policy recognize evictions. */
function withDisruptionTarget(pod: Pod, nowText: string): KubeObject {
  const target: PodCondition = {
    type: 'DisruptionTarget',
    status: 'True',
    observedGeneration: findCondition(pod.status.conditions, 'DisruptionTarget')?.observedGeneration,
    reason: 'EvictionByEvictionAPI',
    message: 'Eviction API: evicting',
  }
  const conditions = setCondition(pod.status.conditions, target, nowText)
  return { ...pod, status: { ...pod.status, conditions } }
}

function deletionOf(request: ResourceExchange, eviction: KubeObject) {
  const inner = encoder.encode(stringifyJson(eviction['deleteOptions'] ?? {}))
  return parseDeleteOptions(inner, 'application/json', request.info.query)
}

/**
 * Charges the eviction to the pod's disruption budget. Pending, finished and terminating pods are exempt.
 * @returns true if the pod was exempt only because it is not ready yet
 */
async function spendBudgets(
  parts: Parts,
  request: ResourceExchange,
  pod: Persisted<KubeObject>,
  dryRun: boolean,
): Promise<boolean> {
  const typed = asKind('Pod', pod)
  if (isPodTerminal(typed) || isPodTerminating(typed)) return false
  if (typed.status.phase === 'Pending') return true
  const { storage, registry, platform } = parts
  const kind = anyKind(podDisruptionBudgets)
  const prefix = collectionPrefix(kind, request.info.namespace)
  const { objects } = await storage.list({ prefix })
  const budgets = objects
    .map((stored) => stored.object())
    .filter((budget) =>
      matchesLabels(
        labelSelectorFrom(asKind('PodDisruptionBudget', budget).spec.selector),
        pod.metadata.labels,
      ),
    )
  if (budgets.length === 0) return false
  const [budget, ...more] = budgets
  if (!budget || more.length > 0)
    throw internalError(
      'This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.',
    )
  if (canEvictUnready(typed, asKind('PodDisruptionBudget', budget))) return true
  const { scope } = writeCall(request, 'status')
  const name = budget.metadata.name
  const nowText = formatTime(platform.clock.wallMs())
  try {
    await updateObject(registry, { ...scope, kind, dryRun, isAdmitted: true }, name, {
      apply: (current) => spend(current, pod.metadata.name, nowText),
    })
  } catch (error) {
    if (!isNotFound(error)) throw error
  }
  return false
}

/**
 * Whether an unready pod can be evicted without consuming the budget, according to
 * `unhealthyPodEvictionPolicy` (KEP-3017).
 */
function canEvictUnready(pod: Pod, { spec, status }: PodDisruptionBudget): boolean {
  if (isPodReady(pod)) return false
  if (spec.unhealthyPodEvictionPolicy === 'AlwaysAllow') return true
  return status.desiredHealthy > 0 && status.currentHealthy >= status.desiredHealthy
}

/** Decrements `disruptionsAllowed`. @throws ApiError 429 if the budget is exhausted */
export function spend(budget: Named<KubeObject>, pod: string, nowText: string): KubeObject {
  const { status } = asKind('PodDisruptionBudget', budget)
  const { name } = budget.metadata
  const allowed = status?.disruptionsAllowed ?? 0
  const isStale = (status?.observedGeneration ?? 0) < (budget.metadata.generation ?? 0)
  if (isStale || allowed <= 0) {
    sometimes('eviction: a budget refuses')
    const message = isStale
      ? `The disruption budget ${name} is still being processed by the server.`
      : `The disruption budget ${name} needs ${status?.desiredHealthy ?? 0} healthy pods and has ${status?.currentHealthy ?? 0} currently`
    const error = tooManyRequests(
      // Clients silently retry on Retry-After, which is useful only while the budget's status is stale.
      isStale ? retrySeconds : undefined,
      "Cannot evict pod as it would violate the pod's disruption budget.",
      [{ reason: 'DisruptionBudget', message }],
    )
    throw error
  }
  return {
    ...budget,
    status: {
      ...status,
      disruptionsAllowed: allowed - 1,
      disruptedPods: { ...status?.disruptedPods, [pod]: nowText },
    },
  }
}

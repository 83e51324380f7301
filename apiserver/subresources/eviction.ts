/**
 * POST pods/{name}/eviction deletes a pod if its PodDisruptionBudget allows it. `disruptionsAllowed` is
 * decremented by compare-and-swap before the deletion, so concurrent evictions cannot exceed the budget.
 * Source: k8s.io/kubernetes pkg/registry/core/pod/storage/eviction.go.
 */
import { isPodReady } from '../../api/core/pod-conditions.ts'
import { asKind } from '../../api/meta/as-kind.ts'
import { decode } from '../../api/meta/codec.ts'
import { setCondition } from '../../api/meta/conditions.ts'
import { stringifyJson } from '../../api/meta/json-text.ts'
import { labelSelectorFrom, matchesLabels } from '../../api/meta/selector.ts'
import {
  internalError,
  isNotFound,
  methodNotSupported,
  notFound,
  success,
  tooManyRequests,
} from '../../api/meta/status.ts'
import type { KubeObject } from '../../api/kind.ts'
import { podDisruptionBudgets } from '../../api/policy/pod-disruption-budget.ts'
import { anyKind } from '../../api/meta/kind-definition.ts'
import type { Pod, PodCondition, PodDisruptionBudget } from '../../api/types.ts'
import { formatTime } from '../../platform/clock.ts'
import type { HttpResponse } from '../../platform/network.ts'
import type { Parts } from '../parts.ts'
import { readBody } from '../pipeline/read-body.ts'
import { checkPreconditions, deleteObject } from '../registry/deletion.ts'
import { updateObject } from '../registry/update.ts'
import { collectionPrefix, objectKey } from '../storage/keys.ts'
import { encodedResponse } from '../verbs/encode.ts'
import { encodeContext, type ResourceExchange } from '../verbs/resource-exchange.ts'
import { admitted } from './admitted.ts'
import { parseDeleteOptions } from '../verbs/write-options.ts'
import { checkNameAndNamespace, writeCall } from '../verbs/write-scope.ts'

const encoder = new TextEncoder()
const retrySeconds = 10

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
  const stored = await parts.storage.get(objectKey(kind, info.namespace, info.name))
  if (!stored) throw notFound(kind, info.name)
  const pod = stored.object()
  checkPreconditions(kind, info.name, pod, options)
  if (needsBudget(asKind('Pod', pod))) await spendBudgets(parts, request, pod, dryRun)
  // Adding the condition changes the resourceVersion. That update checks the caller's preconditions, and the
  // delete checks only the UID.
  const { uid } = pod.metadata
  const write = { ...scope, dryRun, isAdmitted: true }
  await updateObject(parts.registry, { ...write, subresource: 'status' }, info.name, {
    apply: (current) => {
      checkPreconditions(kind, info.name, current, {
        ...options,
        preconditions: { ...options.preconditions, uid },
      })
      return withDisruptionTarget(asKind('Pod', current), formatTime(parts.platform.clock.wallMs()))
    },
  })
  await deleteObject(parts.registry, { ...write, subresource: '' }, info.name, {
    ...options,
    preconditions: { uid },
  })
  return encodedResponse({ ...context.representation, as: 'none' }, 201, { ...success(), code: 201 })
}

/** Adds the DisruptionTarget condition, which lets a Job's pod failure policy recognize evictions. */
function withDisruptionTarget(pod: Pod, nowText: string): KubeObject {
  const target: PodCondition = {
    type: 'DisruptionTarget',
    status: 'True',
    reason: 'EvictionByEvictionAPI',
    message: 'Eviction API: evicting',
  }
  const conditions = setCondition(pod.status?.conditions, target, nowText)
  return { ...pod, status: { ...pod.status, conditions } }
}

function deletionOf(request: ResourceExchange, eviction: KubeObject) {
  const inner = encoder.encode(stringifyJson(eviction['deleteOptions'] ?? {}))
  return parseDeleteOptions(inner, 'application/json', request.info.query)
}

/** Pending, finished and terminating pods are evicted without checking a budget. */
function needsBudget(pod: Pod): boolean {
  const phase = pod.status?.phase
  return (
    phase !== 'Succeeded' &&
    phase !== 'Failed' &&
    phase !== 'Pending' &&
    pod.metadata?.deletionTimestamp === undefined
  )
}

async function spendBudgets(
  parts: Parts,
  request: ResourceExchange,
  pod: KubeObject,
  dryRun: boolean,
): Promise<void> {
  const { storage, registry, platform } = parts
  const kind = anyKind(podDisruptionBudgets)
  const prefix = collectionPrefix(kind, request.info.namespace)
  const { objects } = await storage.list({ prefix })
  const budgets = objects
    .map((stored) => stored.object())
    .filter((budget) =>
      matchesLabels(
        labelSelectorFrom(asKind('PodDisruptionBudget', budget).spec?.selector),
        pod.metadata.labels,
      ),
    )
  if (budgets.length === 0) return
  const [budget, ...more] = budgets
  if (!budget || more.length > 0)
    throw internalError(
      'This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.',
    )
  if (canEvictUnready(asKind('Pod', pod), asKind('PodDisruptionBudget', budget))) return
  const { scope } = writeCall(request, 'status')
  const name = budget.metadata.name
  const nowText = formatTime(platform.clock.wallMs())
  try {
    await updateObject(registry, { ...scope, kind, dryRun, isAdmitted: true }, name, {
      apply: (current) => spend(current, pod.metadata.name ?? '', nowText),
    })
  } catch (error) {
    if (!isNotFound(error)) throw error
  }
}

/**
 * Whether an unready pod can be evicted without consuming the budget, according to
 * `unhealthyPodEvictionPolicy` (KEP-3017).
 */
function canEvictUnready(pod: Pod, { spec, status }: PodDisruptionBudget): boolean {
  if (isPodReady(pod)) return false
  if (spec?.unhealthyPodEvictionPolicy === 'AlwaysAllow') return true
  return status !== undefined && status.desiredHealthy > 0 && status.currentHealthy >= status.desiredHealthy
}

/** Decrements `disruptionsAllowed`. @throws ApiError 429 if the budget is exhausted */
export function spend(budget: KubeObject, pod: string, nowText: string): KubeObject {
  const { status } = asKind('PodDisruptionBudget', budget)
  const name = budget.metadata.name ?? ''
  const allowed = status?.disruptionsAllowed ?? 0
  const isStale = (status?.observedGeneration ?? 0) < (budget.metadata.generation ?? 0)
  if (isStale || allowed <= 0) {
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

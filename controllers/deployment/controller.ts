/**
 * The Deployment controller; `plan.ts` has the logic. Creating a ReplicaSet is idempotent because its name
 * contains the template hash, and scaling one is conditional on its resourceVersion. A stale cache therefore
 * causes a retry, never a duplicate.
 * Source: Kubernetes pkg/controller/deployment/deployment_controller.go.
 */
import { deployments } from '../../lib/api/apps/deployment.ts'
import { replicaSets } from '../../lib/api/apps/replica-set.ts'
import { isPodTerminal } from '../../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { controllerOf } from '../../lib/api/meta/owner.ts'
import { formatSelector, isEverything, labelSelectorFrom } from '../../lib/api/meta/selector.ts'
import { isAlreadyExists, isNamespaceTerminating } from '../../lib/api/meta/status.ts'
import type { Deployment, Named, Pod } from '../../lib/api/persisted.ts'
import type { DeploymentStatus, ReplicaSet } from '../../lib/api/types.ts'
import { keyOf, listAll, splitKey } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { messageOf, unreachable } from '../../lib/platform/assert.ts'
import {
  addOwnerIndexes,
  adoptAndRelease,
  candidatesFor,
  controllerIndex,
  planAdoption,
} from '../framework/adoption.ts'
import {
  afterCacheMiss,
  afterCreate,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import { handleOwned, ownerKeyIn } from '../framework/owned.ts'
import { isSameStatus } from '../framework/status.ts'
import {
  type DeploymentAction,
  type DeploymentPlan,
  isRollingUpdate,
  isSameTemplate,
  sizeOf,
} from './draft.ts'
import { planDeployment } from './plan.ts'
import { hasProgressDeadline, withCondition } from './status.ts'

export const deploymentController: Controller = {
  name: 'deployment-controller',
  start: (context) => {
    const all = context.informer(deployments)
    const sets = context.informer(replicaSets)
    const pods = context.informer(podResource)
    addOwnerIndexes(sets)
    addOwnerIndexes(pods)
    const queue = context.reconciler('deployment', {
      reconcile: (key, signal) => reconcile(context, key, signal),
    })
    const enqueue = (deployment: Deployment) => queue.add(keyOf(deployment))
    all.onChange({ add: enqueue, update: (_, next) => enqueue(next), delete: enqueue })
    handleOwned({
      owners: all,
      kind: 'Deployment',
      selectorOf: ({ spec }) => labelSelectorFrom(spec?.selector),
      owned: sets,
      queue,
    })
    const ownerKey = ownerKeyIn(all, 'Deployment')
    const setKey = ownerKeyIn(sets, 'ReplicaSet')
    pods.onChange({
      // Recreate waits for the last old pod to be deleted, which no ReplicaSet event signals.
      delete: (pod) => {
        const key = setKey(pod)
        if (key === undefined) return
        const { namespace, name } = splitKey(key)
        const set = sets.get(namespace, name)
        const owner = set && ownerKey(set)
        if (owner !== undefined) queue.add(owner)
      },
    })
  },
}

async function reconcile(
  context: ControllerContext,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  const deployment = context.informer(deployments).get(namespace, name)
  if (!deployment) return undefined
  const selector = labelSelectorFrom(deployment.spec?.selector)
  if (isEverything(selector)) {
    const message = 'This deployment is selecting all pods. A non-empty selector is required.'
    context.recorder('deployment-controller').event(deployment, 'Warning', 'SelectingAll', message)
    return undefined
  }
  const candidates = candidatesFor(context.informer(replicaSets), deployment)
  const owned = await adoptAndRelease({
    client: context.client,
    owner: deployment,
    ownerResource: deployments,
    resource: replicaSets,
    selector,
    candidates,
    signal,
  })
  // A cache that shows an adoption also shows every ReplicaSet that was created before it.
  if (owned.some((set) => !candidates.includes(set))) return afterCacheMiss
  const pods = context.informer(podResource)
  const planWith = (podsOf: (uid: string) => readonly Pod[]): DeploymentPlan =>
    planDeployment({
      deployment,
      replicaSets: owned,
      hasRunningPods: (uid) => podsOf(uid).some((pod) => !isPodTerminal(pod)),
      nowMs: context.nowMs(),
    })
  const plan = planWith((uid) => pods.byIndex(controllerIndex, uid))
  // Recreate promises that two versions never run together, and the cache may lack a pod of the old one.
  if (!isRollingUpdate(deployment) && owned.length > 0 && startsPods(plan)) {
    const options = { labelSelector: formatSelector(selector), signal }
    const { items } = await listAll(context.client.resource(podResource, namespace), options)
    const confirmed = planWith((uid) => items.filter((pod) => controllerOf(pod)?.uid === uid))
    if (!startsPods(confirmed)) return afterCacheMiss
  }
  const performing = { context, deployment, signal }
  const creates = plan.actions.some(({ type }) => type === 'create-replica-set')
  if (!creates || (await isCollisionCountCurrent(performing))) await execute(performing, plan)
  return creates ? afterCreate : { requeueAfterMs: plan.requeueAfterMs }
}

function startsPods({ actions }: DeploymentPlan): boolean {
  return actions.some(
    (action) => action.type === 'create-replica-set' || ('scaled' in action && action.scaled?.from === 0),
  )
}

/** The count is part of a ReplicaSet's name, so a stale one could give a template a second ReplicaSet. */
async function isCollisionCountCurrent({ context, deployment, signal }: Performing): Promise<boolean> {
  const { namespace, name } = deployment.metadata
  const live = await ignoreNotFound(context.client.resource(deployments, namespace).get(name, { signal }))
  const isCurrent = live !== undefined && live.status?.collisionCount === deployment.status?.collisionCount
  sometimes('deployment: a live read stops the creation of a ReplicaSet', !isCurrent)
  return isCurrent
}

/**
 * Writes ReplicaSets, then the status, then annotations. The reverse order would make the status conflict.
 */
async function execute(performing: Performing, plan: DeploymentPlan): Promise<void> {
  const { context, deployment, signal } = performing
  let status = plan.status
  let failure: unknown
  for (const action of plan.actions.filter(({ type }) => type !== 'annotate')) {
    try {
      status = (await perform(performing, action)) ?? status
    } catch (error) {
      failure = error
      if (action.type !== 'create-replica-set') throw error
      const message = `Failed to create new replica set "${action.replicaSet.metadata.name}": ${messageOf(error)}`
      if (!isNamespaceTerminating(error))
        context
          .recorder('deployment-controller')
          .event(deployment, 'Warning', 'ReplicaSetCreateError', message)
      status = withCreateError(context, deployment, message)
      break
    }
  }
  if (!isSameStatus(status, deployment.status)) {
    const resource = context.client.resource(deployments, deployment.metadata.namespace)
    await resource.updateStatus({ ...deployment, status }, { signal })
  }
  if (failure !== undefined && !isNamespaceTerminating(failure)) throw failure
  if (failure !== undefined) return
  for (const action of plan.actions) if (action.type === 'annotate') await perform(performing, action)
}

interface Performing {
  readonly context: ControllerContext
  readonly deployment: Deployment
  readonly signal: AbortSignal
}

/** Performs one action. Returns a new status if the outcome invalidates the planned one. */
async function perform(
  performing: Performing,
  action: DeploymentAction,
): Promise<DeploymentStatus | undefined> {
  const { context, deployment, signal } = performing
  const { namespace, name } = deployment.metadata
  const sets = context.client.resource(replicaSets, namespace)
  switch (action.type) {
    case 'create-replica-set':
      return createSet(performing, action.replicaSet)
    case 'update-replica-set': {
      await sets.update(action.replicaSet, { signal })
      if (action.scaled) recordScale(context, deployment, action.replicaSet, action.scaled)
      return undefined
    }
    case 'delete-replica-set': {
      const { name: setName = '', uid } = action.replicaSet.metadata
      await ignoreNotFound(sets.delete(setName, { preconditions: { uid }, signal }))
      return undefined
    }
    case 'annotate': {
      // Patch through the status subresource, so that the annotation does not increment the generation.
      const patch = { metadata: { uid: deployment.metadata.uid, annotations: action.annotations } }
      await ignoreNotFound(
        context.client
          .resource(deployments, namespace)
          .patch(name, patch, { type: 'strategic', subresource: 'status', signal }),
      )
      return undefined
    }
    default:
      return unreachable(action)
  }
}

function recordScale(
  context: ControllerContext,
  deployment: Deployment,
  set: ReplicaSet,
  { from, to }: { readonly from: number; readonly to: number },
): void {
  const direction = to > from ? 'up' : 'down'
  const message = `Scaled ${direction} replica set ${set.metadata.name} from ${from} to ${to}`
  context.recorder('deployment-controller').event(deployment, 'Normal', 'ScalingReplicaSet', message)
}

/**
 * Creates the new ReplicaSet. An existing one with the same template is reused if the Deployment owns it or
 * will adopt it; any other is a hash collision.
 */
async function createSet(
  { context, deployment, signal }: Performing,
  replicaSet: Named<ReplicaSet>,
): Promise<DeploymentStatus | undefined> {
  const sets = context.client.resource(replicaSets, deployment.metadata.namespace)
  try {
    await sets.create(replicaSet, { signal })
    if (sizeOf(replicaSet) > 0) {
      recordScale(context, deployment, replicaSet, { from: 0, to: sizeOf(replicaSet) })
    }
    return undefined
  } catch (error) {
    if (!isAlreadyExists(error)) throw error
  }
  sometimes('deployment: the name of a new ReplicaSet is taken')
  const found = await sets.get(replicaSet.metadata.name, { signal })
  const { owned, adopt } = planAdoption(deployment, labelSelectorFrom(deployment.spec?.selector), [found])
  if ([...owned, ...adopt].some(({ spec }) => isSameTemplate(spec?.template, deployment.spec?.template))) {
    return undefined
  }
  const collisionCount = (deployment.status?.collisionCount ?? 0) + 1
  context.platform.log.info('hash collision of a replica set', { name: found.metadata.name, collisionCount })
  return { ...deployment.status, collisionCount }
}

function withCreateError(
  context: ControllerContext,
  deployment: Deployment,
  message: string,
): DeploymentStatus {
  const status = deployment.status ?? {}
  if (!hasProgressDeadline(deployment)) return status
  const nowMs = context.nowMs()
  return withCondition(status, {
    type: 'Progressing',
    status: 'False',
    reason: 'ReplicaSetCreateError',
    message,
    nowMs,
  })
}

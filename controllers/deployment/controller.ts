/**
 * The Deployment controller; `plan.ts` has the logic.
 * Source: Kubernetes pkg/controller/deployment/deployment_controller.go.
 */
import { deployments } from '../../lib/api/apps/deployment.ts'
import { replicaSets } from '../../lib/api/apps/replica-set.ts'
import { isPodTerminal } from '../../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { isEverything, labelSelectorFrom } from '../../lib/api/meta/selector.ts'
import { isAlreadyExists, isNamespaceTerminating } from '../../lib/api/meta/status.ts'
import type { Deployment, Named } from '../../lib/api/persisted.ts'
import type { DeploymentStatus, ReplicaSet } from '../../lib/api/types.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { messageOf, unreachable } from '../../lib/platform/assert.ts'
import { addOwnerIndexes, adoptAndRelease, controllerIndex } from '../framework/adoption.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import { isSameStatus } from '../framework/status.ts'
import { type DeploymentAction, type DeploymentPlan, replicaSetSize } from './draft.ts'
import { planDeployment } from './plan.ts'
import { hasProgressDeadline, withCondition } from './status.ts'
import { trusted } from '../../lib/api/meta/json.ts'

const component = 'deployment-controller'

export const deploymentController: ControllerDefinition = {
  name: 'deployment-controller',
  start: (setup) => {
    addOwnerIndexes(setup.watch(replicaSets))
    addOwnerIndexes(setup.watch(podResource))
    setup.reconcileEach(deployments, { name: 'deployment', reconcile })
  },
}

async function reconcile(context: ReconcileContext, deployment: Deployment): Promise<ReconcileResult | void> {
  const selector = labelSelectorFrom(deployment.spec.selector)
  if (isEverything(selector)) {
    const message = 'This deployment is selecting all pods. A non-empty selector is required.'
    return context.recorder(component).event(deployment, 'Warning', 'SelectingAll', message)
  }
  const adoption = { owner: deployment, ownerResource: deployments, resource: replicaSets, selector }
  const owned = await adoptAndRelease(context, adoption)
  if (!owned) return
  const plan = planDeployment({
    deployment,
    replicaSets: owned,
    hasRunningPods: (uid) => !context.read(podResource).byIndex(controllerIndex, uid).every(isPodTerminal),
    nowMs: context.nowMs(),
  })
  await execute(context, deployment, plan)
  return { requeueAfterMs: plan.requeueAfterMs }
}

async function writeStatus(
  context: ReconcileContext,
  deployment: Deployment,
  status: DeploymentStatus,
): Promise<void> {
  if (!isSameStatus(status, deployment.status))
    await context.updateStatus(deployments, { ...deployment, status })
}

/**
 * Writes ReplicaSets, then the status, then annotations. The reverse order would make the status conflict.
 */
async function execute(
  context: ReconcileContext,
  deployment: Deployment,
  plan: DeploymentPlan,
): Promise<void> {
  let status = plan.status
  for (const action of plan.actions.filter(({ type }) => type !== 'annotate')) {
    try {
      status = (await perform(context, deployment, action)) ?? status
    } catch (error) {
      if (action.type !== 'create-replica-set' || isAlreadyExists(error)) throw error
      const message = `Failed to create new replica set "${action.replicaSet.metadata.name}": ${messageOf(error)}`
      if (!isNamespaceTerminating(error))
        context.recorder(component).event(deployment, 'Warning', 'ReplicaSetCreateError', message)
      await writeStatus(context, deployment, withCreateError(context, deployment, message))
      if (isNamespaceTerminating(error)) return
      throw error
    }
  }
  await writeStatus(context, deployment, status)
  for (const action of plan.actions)
    if (action.type === 'annotate') await perform(context, deployment, action)
}

/** Performs one action. Returns a new status if the outcome invalidates the planned one. */
async function perform(
  context: ReconcileContext,
  deployment: Deployment,
  action: DeploymentAction,
): Promise<DeploymentStatus | void> {
  switch (action.type) {
    case 'create-replica-set':
      return createSet(context, deployment, action.replicaSet)
    case 'update-replica-set':
      await context.update(replicaSets, action.replicaSet)
      return action.scaled && recordScale(context, deployment, action.replicaSet, action.scaled)
    case 'delete-replica-set':
      // The plan deletes only observed ReplicaSets, so this one has a uid and a resourceVersion.
      await context.delete(replicaSets, trusted(action.replicaSet))
      return undefined
    case 'annotate': {
      // Patch through the status subresource, so that the annotation does not increment the generation.
      const patch = { metadata: { annotations: action.annotations } }
      await context.patch(deployments, deployment, patch, { type: 'strategic', subresource: 'status' })
      return undefined
    }
    default:
      return unreachable(action)
  }
}

function recordScale(
  context: ReconcileContext,
  deployment: Deployment,
  set: ReplicaSet,
  { from, to }: { readonly from: number; readonly to: number },
): void {
  const direction = to > from ? 'up' : 'down'
  const message = `Scaled ${direction} replica set ${set.metadata.name} from ${from} to ${to}`
  context.recorder(component).event(deployment, 'Normal', 'ScalingReplicaSet', message)
}

/**
 * Creates the new ReplicaSet. If its name is taken, that is a hash collision, because the Deployment would
 * already have adopted a ReplicaSet that it can use.
 */
async function createSet(
  context: ReconcileContext,
  deployment: Deployment,
  replicaSet: Named<ReplicaSet>,
): Promise<DeploymentStatus | void> {
  const { namespace, name } = replicaSet.metadata
  if (context.read(replicaSets).get(namespace, name)) {
    sometimes('deployment: the name of a new ReplicaSet is taken')
    const collisionCount = (deployment.status.collisionCount ?? 0) + 1
    context.platform.log.info('hash collision of a replica set', { name, collisionCount })
    return { ...deployment.status, collisionCount }
  }
  await context.create(replicaSets, replicaSet)
  if (replicaSetSize(replicaSet) > 0)
    recordScale(context, deployment, replicaSet, { from: 0, to: replicaSetSize(replicaSet) })
}

function withCreateError(
  context: ReconcileContext,
  deployment: Deployment,
  message: string,
): DeploymentStatus {
  const status = deployment.status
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

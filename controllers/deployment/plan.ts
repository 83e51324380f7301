/**
 * Computes the next actions for a Deployment. Pure. Like upstream's sync, it takes one step at a time: the
 * plan ends after a scaling action, and the resulting watch event triggers the next sync.
 *
 *   being deleted ─► status only
 *   paused, or scaled ─► scale proportionally ─► status
 *   Recreate ─► old to 0 ─► wait for their pods ─► new to n
 *   RollingUpdate ─► scale the new up ─► scale the old down
 *   complete ─► clean up old revisions
 */
import {
  type DeploymentPlan,
  type RolloutDraft,
  draftOf,
  isRollingUpdate,
  type ObservedDeployment,
} from './draft.ts'
import { createCurrentSet, isScalingEvent, planCleanup, syncCurrentSet } from './revision.ts'
import { areOldPodsRunning, scaleCurrentSet, scaleOldSets, scaleOldSetsToZero } from './rolling.ts'
import { canScale, scaleToReplicas } from './scaling.ts'
import {
  countedStatus,
  isComplete,
  setPausedCondition,
  progressCheckAfterMs,
  rolloutStatus,
} from './status.ts'

export function planDeployment(observed: ObservedDeployment): DeploymentPlan {
  const draft = draftOf(observed)
  if (observed.deployment.metadata.deletionTimestamp !== undefined) {
    return { actions: [], status: countedStatus(draft) }
  }
  setPausedCondition(draft)
  if (observed.deployment.spec.paused) return planPaused(draft)
  if (isScalingEvent(draft) && canScale(draft)) return planScaled(draft)
  return isRollingUpdate(observed.deployment) ? planRolling(draft) : planRecreate(draft)
}

function planPaused(draft: RolloutDraft): DeploymentPlan {
  syncCurrentSet(draft)
  scaleToReplicas(draft)
  planCleanup(draft)
  return { actions: draft.actions, status: countedStatus(draft) }
}

function planScaled(draft: RolloutDraft): DeploymentPlan {
  syncCurrentSet(draft)
  scaleToReplicas(draft)
  return { actions: draft.actions, status: countedStatus(draft) }
}

function planRolling(draft: RolloutDraft): DeploymentPlan {
  if (!draft.current) {
    createCurrentSet(draft)
    return finish(draft)
  }
  if (syncCurrentSet(draft) || scaleCurrentSet(draft) || scaleOldSets(draft)) return finish(draft)
  return finishWithCleanup(draft)
}

function planRecreate(draft: RolloutDraft): DeploymentPlan {
  if (draft.current && syncCurrentSet(draft)) return finish(draft)
  if (scaleOldSetsToZero(draft) || areOldPodsRunning(draft)) return finish(draft)
  if (!draft.current) {
    createCurrentSet(draft)
    return finish(draft)
  }
  if (scaleCurrentSet(draft)) return finish(draft)
  return finishWithCleanup(draft)
}

function finish(draft: RolloutDraft): DeploymentPlan {
  const status = rolloutStatus(draft)
  return { actions: draft.actions, status, requeueAfterMs: progressCheckAfterMs(draft, status) }
}

function finishWithCleanup(draft: RolloutDraft): DeploymentPlan {
  if (isComplete(draft.deployment, draft.deployment.status)) planCleanup(draft)
  return finish(draft)
}

/**
 * A bug that the authors of Sieve (Sun et al., OSDI 2022) or Acto (Gu et al., SOSP 2023) found in a real
 * operator, as a small operator with the same mistake. With `hasBug` false, that operator is its correct
 * twin.
 */
import type { ControllerTestOptions, SampleTestOptions, ScenarioStep } from '../types.ts'
import { type DatabaseObject, databaseDefinition, databaseOf, databases } from './database.fixture.ts'
import { type OperatorResource, type Reconcile, runOperator } from './operator.fixture.ts'

type Spec = Partial<DatabaseObject['spec']>

export interface KnownBug {
  /** The published report: a GitHub issue or a Jira key. */
  readonly report: string
  readonly mistake: string
  /** The workload that shows the bug. */
  readonly steps: readonly [Spec, ...(Spec | 'delete')[]]
  /** The title of the problem that counts as finding the bug. */
  readonly problem: string
  /** A perturbation that shows the bug, `none` if it needs no fault, or `missed` if the search fails. */
  readonly fault: string
  readonly watches: readonly OperatorResource[]
  readonly reconcile: Reconcile
}

/** As Sieve is given a workload and Acto a sample, a bug that needs no fault gets only its first step. */
export function searchOptionsOf(bug: KnownBug, hasBug: boolean): ControllerTestOptions | SampleTestOptions {
  return {
    controller: (context) => runOperator(context, bug.watches, (pass) => bug.reconcile(pass, hasBug)),
    manifests: [databaseDefinition],
    ...(bug.fault === 'none' ? { samples: [databaseOf(bug.steps[0])] } : { scenario: knownBugScenario(bug) }),
  }
}

export function knownBugScenario(
  { steps }: Pick<KnownBug, 'steps'>,
  namespace = 'default',
): readonly ScenarioStep[] {
  return steps.map((step, index) => ({
    name: `step ${index + 1}`,
    run: (cluster) =>
      step === 'delete'
        ? cluster.client.resource(databases, namespace).delete('db')
        : cluster.apply(databaseOf(step, namespace)),
  }))
}

/**
 * A fault-free run must lead to a plan with the bug's fault, which must fail the bug and pass the twin. The
 * nightly test performs the whole search instead.
 */
import t from 'tap'
import { controllerCatalog } from '../../../controllers/index.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { snapshotsOf } from '../baseline.ts'
import { testConfigOf, withStartup } from '../config.ts'
import { planPerturbations } from '../perturbation.ts'
import { problemTitle } from '../report-text.ts'
import type { TrialOracle, TrialResult } from '../trial.ts'
import { trialVerdictOf } from '../verdict.ts'
import { knownBugs } from './catalog.fixture.ts'
import { type KnownBug, knownBugScenario, searchOptionsOf } from './known-bug.fixture.ts'
import { runOperator } from './operator.fixture.ts'
import { runTogether, type Tenant } from './tenants.fixture.ts'

const timeout = 600_000
t.setTimeout(timeout)

const bugs = knownBugs.filter(({ fault }) => fault !== 'missed')
const needed =
  /^(serviceaccount|root-ca.*|statefulset|garbage-collector|persistentvolume(-binder|.*-protection)|node-lifecycle)-controller$/

/** The others behave like their twins in the reference run, so they share it. */
function hasOwnReference({ fault }: KnownBug): boolean {
  return fault.startsWith('skip')
}

function tenantOf(bug: KnownBug, hasBug: boolean): Tenant {
  const namespace = `${hasBug && hasOwnReference(bug) ? 'own-' : ''}bug-${bugs.indexOf(bug)}`
  return {
    namespace,
    controller: (context) =>
      runOperator(context, bug.watches, (pass) => bug.reconcile(pass, hasBug), namespace),
    steps: withStartup(knownBugScenario(bug, namespace)),
    plan: {},
  }
}

/** If the bug needs no fault, its reference is the last step alone. */
function referenceOf(bug: KnownBug): Tenant {
  const tenant = tenantOf(bug, false)
  return bug.fault === 'none' ? { ...tenant, steps: withStartup(tenant.steps.slice(-1)) } : tenant
}

function planOf({ fault, steps }: KnownBug, reference: TrialResult): Tenant['plan'] {
  const isAcrossPaths = fault === 'none'
  const oracle = (step: number): TrialOracle => ({
    compare: (state) =>
      trialVerdictOf({ references: snapshotsOf([reference], step), isAcrossPaths }, state).problems,
    withoutKnown: (problems) => problems,
    watched: reference.steps[step]?.watched ?? new Set(),
  })
  if (isAcrossPaths) return { oracle: (step) => (step === steps.length ? oracle(1) : undefined) }
  return { oracle, perturbations: planPerturbations(reference.steps).filter(({ id }) => id === fault) }
}

t.test('published bugs are found, and their twins pass', { timeout }, async (t) => {
  const config = await testConfigOf({
    ...searchOptionsOf(defined(bugs[0], 'a bug'), false),
    disableControllers: controllerCatalog.map(({ name }) => name).filter((name) => !needed.test(name)),
    settleMs: 1000,
  })
  const faultFree = [
    ...bugs.map(referenceOf),
    ...bugs.filter(hasOwnReference).map((bug) => tenantOf(bug, true)),
  ]
  const references = await runTogether(config, faultFree)
  const withPlan = (bug: KnownBug, tenant: Tenant): Tenant => {
    const reference = references[faultFree.findIndex(({ namespace }) => namespace === tenant.namespace)]
    return { ...tenant, plan: planOf(bug, defined(reference, 'a reference')) }
  }
  const runAll = (hasBug: boolean) =>
    runTogether(
      config,
      bugs.map((bug) => withPlan(bug, tenantOf(bug, hasBug))),
    )
  const twins = await runAll(false)
  const broken = await runAll(true)
  for (const [at, { report, mistake, fault, problem }] of bugs.entries()) {
    const titles = broken[at]?.problems.map((one) => problemTitle(one).replace(/(own-)?bug-\d+/, 'default'))
    t.ok(titles?.includes(problem), `${report} ${mistake}`, { titles })
    const { injected, problems, inconclusiveReason } = defined(twins[at], 'a run')
    t.same(
      [injected[0]?.id ?? 'none', problems.map(problemTitle), inconclusiveReason],
      [fault, [], undefined],
      `the twin of ${report}`,
    )
  }
})

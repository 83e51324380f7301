/** The result of `skedia test-app` as JSON and as JUnit XML. */
import type { Run } from '../../harness/checkers/run.ts'
import { type ReportedStep, reportedSteps } from '../../harness/report/step-text.ts'
import { html as xml } from '../../lib/platform/encoding/markup.ts'

interface TestCase {
  readonly name: string
  readonly seconds?: number
  readonly problem?:
    | { readonly element: 'failure' | 'error'; readonly message: string; readonly text?: string }
    | undefined
}

/** The checkers whose violations belong to one step. */
const stepCheckers = ['failed-requests', 'outage', 'stuck-step']

export function resultObject(run: Run, reportPath: string | undefined): Record<string, unknown> {
  const { result, violations, doubts } = run.verdict
  const [baseline, ...steps] = reportedSteps(run).map((one) => ({
    name: one.step.label,
    result: one.result,
    tookMs: Math.round(one.step.tookMs),
    requests: one.requestCount,
    failedRequests: one.failures.length,
    lostWrites: one.lost.length,
    outageMs: Math.round(one.outageMs),
    starvedMs: Math.round(one.starvedMs),
    limits: one.step.limits,
    problems:
      one.inconclusive === undefined ? one.problems.map(({ message }) => message) : [one.inconclusive],
    causes: one.causes,
  }))
  return {
    v: 1,
    type: 'test-app',
    result,
    violations: violations.map(({ checker, message, atMs }) => ({ checker, message, atMs })),
    doubts,
    baseline,
    steps,
    notes: run.application?.steps?.notes,
    report: reportPath ?? null,
  }
}

/** A test case for each step, and one for whatever else has decided the verdict. */
export function junitOfRun(title: string, run: Run): string {
  const { result, violations, doubts } = run.verdict
  const steps = reportedSteps(run)
  const others = violations
    .filter(({ checker }) => !stepCheckers.includes(checker))
    .map(({ message }) => message)
  const failure = { element: 'failure', message: others.join('; ') } as const
  const error = result === 'unknown' ? ({ element: 'error', message: doubts.join('; ') } as const) : undefined
  return junitOf(title, [
    ...steps.map(caseOf),
    { name: 'the whole run', problem: others.length > 0 ? failure : error },
  ])
}

/** For a test that could not run. */
export function junitOfError(title: string, message: string): string {
  return junitOf(title, [{ name: 'the whole run', problem: { element: 'error', message } }])
}

function caseOf(
  { step, result, problems, inconclusive = '', causes, summary }: ReportedStep,
  number: number,
): TestCase {
  const text = [summary, ...causes.flatMap(({ evidence, remedy }) => [evidence, `Remedy: ${remedy}`])].join(
    '\n',
  )
  const problem = {
    held: undefined,
    violated: {
      element: 'failure',
      message: problems.map(({ message }) => message).join('; '),
      text,
    } as const,
    unknown: { element: 'error', message: inconclusive, text } as const,
  }[result]
  return { name: `${number}. ${step.label}`, seconds: step.tookMs / 1000, problem }
}

function junitOf(title: string, cases: readonly TestCase[]): string {
  const countOf = (element: string): number =>
    cases.filter(({ problem }) => problem?.element === element).length
  const lines = cases.map(({ name, seconds = 0, problem }) => {
    const body =
      problem &&
      xml`<${problem.element} message="${problem.message}">${problem.text ?? ''}</${problem.element}>`
    return xml`<testcase classname="${title}" name="${name}" time="${seconds.toFixed(3)}">${body}</testcase>\n`
  })
  const { markup } = xml`<?xml version="1.0" encoding="UTF-8"?>
<testsuites><testsuite name="skedia test-app" tests="${cases.length}" failures="${countOf('failure')}" errors="${countOf('error')}">
${lines}</testsuite></testsuites>
`
  // XML cannot represent most control characters, and a command's output may have them.
  return markup.replace(/[^\P{Cc}\t\n\r]/gu, '')
}

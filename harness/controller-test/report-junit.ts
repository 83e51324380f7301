/** The result as JUnit XML: a test case for each finding, each inconclusive reason and each kind of fault. */
import { html as xml } from '../../lib/platform/encoding/markup.ts'
import { gapLines } from './coverage.ts'
import { findingText, problemTitle } from './report-text.ts'
import type { ControllerTestReport, Finding } from './types.ts'

const suite = 'skedia test-controller'

export function junitReport(
  report: ControllerTestReport,
  replayCommand: (finding: Finding) => string,
): string {
  const { findings, doubts, notes, coverage } = report
  const faults = coverage.faults.filter(
    ({ kind }) =>
      !findings.some(({ perturbations }) => perturbations.some((id) => id.startsWith(`${kind}:`))),
  )
  const cases = [
    ...findings.map((finding) => {
      const name = `${finding.problems.slice(0, 1).map(problemTitle)} (${finding.step})`
      const text = `${findingText(finding)}   replay  ${replayCommand(finding)}`
      return { name, body: xml`<failure message="${finding.causes.join('; ') || name}">${text}</failure>` }
    }),
    ...doubts.map((reason) => ({ name: 'inconclusive', body: xml`<error message="${reason}"/>` })),
    ...faults.map(({ kind, reason }) => ({
      name: `${kind} faults`,
      body: reason && xml`<skipped message="${reason}"/>`,
    })),
  ]
  const skipped = faults.filter(({ reason }) => reason !== undefined).length
  const { markup } = xml`<?xml version="1.0" encoding="UTF-8"?>
<testsuites><testsuite name="${suite}" tests="${cases.length}" failures="${findings.length}" errors="${doubts.length}" skipped="${skipped}">
${cases.map(({ name, body }) => xml`<testcase classname="${suite}" name="${name}">${body}</testcase>\n`)}<system-out>${[...notes, ...gapLines(report)].join('\n')}</system-out>
</testsuite></testsuites>
`
  // XML cannot represent most control characters, and a controller's output may have them.
  return markup.replace(/[^\P{Cc}\t\n\r]/gu, '')
}

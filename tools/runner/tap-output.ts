/** Parses the TAP output of one test file. */
import type { JobVerdict } from './verdict.ts'

interface OpenTest {
  readonly indent: string
  readonly isFile: boolean
  hasSubtests: boolean
  isSkipped: boolean
}

/**
 * Counts tests, not assertions. A test with subtests is counted as its subtests, and a test that skips any
 * part counts as skipped. A file fails if it asserts nothing or exits before its summary.
 */
export function readTap(output: string): JobVerdict {
  const counts = countTests(output)
  const totals = /^# \{ (total: .*) \}$/m.exec(output)?.[1]
  if (totals === undefined) return { ...counts, failure: 'exited before printing its summary' }
  if (counts.failed > 0 || /fail|todo/.test(totals)) return { ...counts, failure: totals }
  const isEmpty = totals.startsWith('total: 0') || counts.passed + counts.skipped.length === 0
  return { ...counts, failure: isEmpty ? 'contains no test' : undefined }
}

function countTests(output: string): Omit<JobVerdict, 'failure'> {
  const counts = { passed: 0, failed: 0 }
  const skipped: string[] = []
  const open: OpenTest[] = []
  for (const [, indent = '', kind, rest = ''] of output.matchAll(
    /^((?: {4})*)(# Subtest|ok \d+|not ok \d+)(.*)$/gm,
  )) {
    const current = open.at(-1)
    if (kind === '# Subtest') {
      if (current) current.hasSubtests = true
      open.push({ indent, isFile: rest.endsWith('.test.ts'), hasSubtests: false, isSkipped: false })
      continue
    }
    const reason = / # SKIP ?(.*)/.exec(rest)?.[1]
    // In a batch, each file is a subtest, and its skipped tests count one by one.
    const isInFile = current?.isFile === true && current.indent !== indent
    if (reason !== undefined && (isInFile || !current?.isSkipped)) skipped.push(reason)
    if (current === undefined) continue
    current.isSkipped ||= reason !== undefined
    if (current.indent !== indent) continue
    open.pop()
    if (!current.hasSubtests && !current.isSkipped) counts[kind?.startsWith('ok') ? 'passed' : 'failed'] += 1
  }
  return { ...counts, skipped }
}

/** The text of each `t.comment('note: …')`, which is printed even if the file passes. */
export function notesOf(output: string): readonly string[] {
  return [...output.matchAll(/^ *# note: (.*)$/gm)].map(([, text = '']) => text)
}

/** Removes the lines of passing tests, and progress reports. */
export function withoutPasses(output: string): string {
  const kept: string[] = []
  for (const line of output.split('\n')) {
    const indent = /^( *)ok \d+\b(?!.*# SKIP)/.exec(line)?.[1]
    if (indent === undefined) {
      if (!/^\s*(\d+\.\.\d+|# cpu: .*|\d+% · .*)?$/.test(line)) kept.push(line)
    } else if (kept.at(-1)?.startsWith(`${indent}# Subtest`)) {
      kept.pop()
    }
  }
  return kept.join('\n')
}

/** The first failed assertion, and the start of its diagnostics. Empty if there is none. */
export function firstFailureOf(output: string): string {
  return /^ *not ok \d+.*(\n +.*){0,11}/m.exec(output)?.[0] ?? ''
}

/**
 * Renders the progress of `skedia up`: in colour on a terminal, as plain lines (no terminal, `CI`,
 * `NO_COLOR`, `--plain`), or as JSON lines. Nothing is redrawn, so the output also reads well in a log.
 */
import type { Shell } from '../../cluster/host/shell.ts'
import type { StartupStep } from '../../cluster/lifecycle/bring-up.ts'
import { timeOfDay, type Tone } from '../../lib/trace/wording.ts'
import { controlSequence } from './terminal.ts'

export type OutputForm = 'colour' | 'plain' | 'json'

export function outputForm(
  shell: Shell,
  flags: { readonly json?: boolean; readonly plain?: boolean; readonly color?: boolean },
): OutputForm {
  if (flags.json) return 'json'
  const isPlain =
    flags.plain || flags.color === false || shell.env['NO_COLOR'] || shell.env['CI'] || !shell.stdout.isTty
  return isPlain ? 'plain' : 'colour'
}

/** One finished step as text or JSON, with its line break. */
export function renderStep(form: OutputForm, step: StartupStep): string {
  if (form === 'json') return `${JSON.stringify({ v: 1, type: 'step', ...step })}\n`
  const mark = form === 'colour' ? paint('green', '✓') : '✓'
  const time = `${Math.round(step.ms)} ms`.padStart(9)
  return ` ${mark} ${step.name.padEnd(24)}${step.detail.padEnd(44)}${form === 'colour' ? paint('dim', time) : time}\n`
}

/** A notice between steps, such as a port conflict. */
export function renderNote(form: OutputForm, note: string): string {
  if (form === 'json') return `${JSON.stringify({ v: 1, type: 'note', note })}\n`
  return ` ${form === 'colour' ? paint('yellow', '!') : '!'} ${note}\n`
}

/** Something that has happened to the running cluster, such as a failover. */
export function renderNews(
  form: OutputForm,
  { atMs, tone, text }: { readonly atMs: number; readonly tone: Tone; readonly text: string },
): string {
  const [mark, colour] = marks[tone]
  return ` ${form === 'colour' ? paint(colour, mark) : mark} ${timeOfDay(atMs)} ${text}\n`
}

const marks = { good: ['✓', 'green'], warn: ['!', 'yellow'], bad: ['✗', 'red'], plain: ['·', 'dim'] } as const
const codes = { green: 32, red: 31, yellow: 33, cyan: 36, bold: 1, dim: 2 }

/** SGR colours; for terminals only. */
export function paint(colour: keyof typeof codes, text: string): string {
  return controlSequence(`${codes[colour]}m`) + text + controlSequence('0m')
}

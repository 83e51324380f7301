import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'

/** Runs the installed command, checks its exit code and returns its output. */
export function skedia(exitCode: number, ...args: string[]): string {
  const { status, stdout, stderr } = spawnSync('node_modules/.bin/skedia', args, { encoding: 'utf8' })
  assert.equal(status, exitCode, `skedia ${args.join(' ')}\n${stdout}${stderr}`)
  return stdout
}

/** `fields` lists names by the `typeof` of their values. Other fields are allowed. */
export function assertFields(value: Record<string, unknown>, fields: Record<string, string>): void {
  for (const [type, names] of Object.entries(fields))
    for (const name of names.split(' ')) assert.equal(typeof value[name], type, `${name} in ${JSON.stringify(value)}`)
}

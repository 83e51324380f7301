/** Preloaded with `--import`. Node then reports the system in SKEDIA_PRETEND, and has no /proc or /sys. */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

// Native modules must still be those of Linux.
process.env['npm_config_platform'] = 'linux'
Object.defineProperty(process, 'platform', { value: process.env['SKEDIA_PRETEND'] })

const hidden = (path: unknown): unknown =>
  /^\/(proc|sys)(\/|$)/.test(String(path)) ? `/missing${String(path)}` : path
for (const name of [
  'existsSync',
  'lstatSync',
  'openSync',
  'readdirSync',
  'readFileSync',
  'readlinkSync',
  'statSync',
]) {
  const real: (...args: readonly unknown[]) => unknown = Reflect.get(fs, name)
  Reflect.set(fs, name, (path: unknown, ...rest: readonly unknown[]) => real(hidden(path), ...rest))
}
syncBuiltinESMExports()

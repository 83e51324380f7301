/** Root inside a user namespace has capabilities only over what that namespace owns (user_namespaces(7)). */
import type { Files } from '../files.ts'

const uidMapPath = '/proc/self/uid_map'

/** False in the initial namespace, which maps every id to itself. */
export function isInUserNamespace(files: Files): boolean {
  return files.exists(uidMapPath) && !/^\s*0\s+0\s+4294967295\s*$/.test(files.readText(uidMapPath))
}

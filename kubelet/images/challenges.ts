/**
 * Parses WWW-Authenticate. Repeated headers arrive joined by commas, which also separate parameters. Pure.
 * Source: RFC 9110, 11.6.1; containerd `core/remotes/docker/auth/parse.go`.
 */

/** The parameters of the first challenge of each scheme. Schemes and parameter names are in lower case. */
export function parseChallenges(header: string): ReadonlyMap<string, ReadonlyMap<string, string>> {
  const challenges = new Map<string, Map<string, string>>()
  let parameters = new Map<string, string>()
  const items = header.matchAll(/([^\s,="]+)(\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s,]*)))?/g)
  for (const [, word = '', assignment, quoted, bare = ''] of items) {
    const name = word.toLowerCase()
    if (assignment !== undefined) {
      parameters.set(name, quoted?.replace(/\\(.)/g, '$1') ?? bare)
    } else {
      parameters = new Map()
      if (!challenges.has(name)) challenges.set(name, parameters)
    }
  }
  return challenges
}

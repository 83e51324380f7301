/** The URL of an absolute path, for a link in a terminal or for `import()`. */
export function fileUrl(path: string): string {
  return `file://${path.split('/').map(encodeURIComponent).join('/')}`
}

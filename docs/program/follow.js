// Follows a gateway's values or events, and resumes after the last one whenever the connection fails.
async function follow(url, onValue, headers = {}) {
  for (let after = ""; ; await new Promise((wake) => setTimeout(wake, 500))) {
    const options = { headers: { ...headers, "Last-Event-ID": after } };
    const response = await fetch(url, options).catch(() => null);
    if (!response || response.status === 429 || response.status >= 500) continue;
    if (!response.ok) throw new Error(await response.text());
    after ||= response.headers.get("Paxos-After") ?? "";
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = "", piece; (piece = (await reader.read().catch(() => ({}))).value); ) {
      const lines = (rest + piece).split("\n");
      rest = lines.pop();
      for (const value of lines.filter(Boolean).map((line) => JSON.parse(line))) {
        after = value.position ?? value.id;
        onValue(value);
      }
    }
  }
}

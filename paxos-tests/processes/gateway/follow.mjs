// node follow.mjs URL: prints the order as JSON lines, and resumes after every broken connection.
let after = null;
for (;;) {
  try {
    const response = await fetch(`${process.argv[2]}/v1/values${after ? `?after=${after}` : ""}`);
    let rest = "";
    for await (const text of response.body.pipeThrough(new TextDecoderStream())) {
      const lines = (rest + text).split("\n");
      rest = lines.pop();
      for (const line of lines.filter((line) => line && response.ok)) {
        after = JSON.parse(line).position;
        console.log(line);
      }
    }
  } catch (error) {
    console.error(error.message);
  }
  await new Promise((resume) => setTimeout(resume, 100));
}

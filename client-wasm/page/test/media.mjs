/** Runs in the page: draws a landscape, and returns it as a picture and as a short video. */
export async function recordMedia() {
  const canvas = Object.assign(document.createElement("canvas"), { width: 600, height: 360 });
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  const shapes = {
    "#fbd9a5": "M0 0H600V360H0",
    "#f08a5d": "M400 120a44 44 0 1 0 0-1",
    "#6fa8a3": "M0 230L140 110L290 230L380 170L600 260V360H0",
    "#24605e": "M0 290Q160 210 320 285T600 270V360H0",
  };
  const timer = setInterval(() => {
    for (const [colour, path] of Object.entries(shapes)) {
      context.fillStyle = colour;
      context.fill(new Path2D(path));
    }
  }, 30);
  const recorder = new MediaRecorder(canvas.captureStream(), { mimeType: "video/webm" });
  /** @type {Blob[]} */
  const parts = [];
  recorder.ondataavailable = ({ data }) => data.size > 0 && parts.push(data) === 4 && recorder.stop();
  recorder.start(100);
  await new Promise((resolve) => recorder.addEventListener("stop", resolve));
  clearInterval(timer);
  return { png: canvas.toDataURL().split(",")[1] ?? "", webm: new Uint8Array(await new Blob(parts).arrayBuffer()) };
}

import { t } from "../../shared/language";
import { Avatar } from "../shell/avatar";
import { Icon } from "../shell/icon";
import { addressesOf, type Card, nameOfCard, photoOf } from "./cards";

const SIDE = 320;

export function Portrait({ card, isLarge }: { card: Partial<Card>; isLarge?: boolean }) {
  const photo = photoOf(card);
  const icon = card.kind === "group" ? "people" : card.kind === "location" && "place";
  return (
    <span className="con-portrait" data-large={isLarge || undefined}>
      {photo ? <img src={photo} alt={t("Photo of {name}", { name: nameOfCard(card) })} />
        : icon ? <Icon name={icon} size={isLarge ? 40 : 20} /> : <Avatar name={nameOfCard(card)} address={addressesOf(card)[0] ?? nameOfCard(card)} />}
    </span>
  );
}

/** The middle of a picture as a small square: every phone fetches it with the card. Where it was taken is left behind. */
export async function scaled(file: Blob): Promise<string> {
  const picture = await createImageBitmap(file).catch(() => {
    throw new Error(t("This image cannot be read. Choose a JPEG or PNG file."));
  });
  const side = Math.min(picture.width, picture.height);
  const canvas = document.createElement("canvas");
  const size = (canvas.width = canvas.height = Math.min(side, SIDE));
  const pen = canvas.getContext("2d")!;
  pen.fillStyle = "white";
  pen.fillRect(0, 0, size, size);
  pen.imageSmoothingQuality = "high";
  pen.drawImage(picture, (picture.width - side) / 2, (picture.height - side) / 2, side, side, 0, 0, size, size);
  picture.close();
  return canvas.toDataURL("image/jpeg", 0.85);
}
